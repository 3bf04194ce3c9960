// A module for tests, with one of each thing that a module can add:
//
//   NOTES.SET key number, NOTES.GET key   commands, in the ACL category @notes
//   notes-num                             a key type
//   notes.limit                           a setting: the highest number that NOTES.SET accepts
//
// It declares the few functions that it needs, so that it builds without a server's header.

typedef void *Ref;
typedef int (*Command)(Ref context, Ref *words, int count);

struct TypeMethods {
    unsigned long long version;
    void *(*load)(Ref file, int version);
    void (*save)(Ref file, void *value);
    void *rewrite, *memory_usage, *digest;
    void (*free)(void *value);
};

enum { READ = 1, WRITE = 2 };

static Ref (*OpenKey)(Ref, Ref, int), (*GetCommand)(Ref, const char *);
static Ref (*CreateDataType)(Ref, const char *, int, struct TypeMethods *), (*ModuleTypeGetType)(Ref);
static void *(*Alloc)(unsigned long), *(*ModuleTypeGetValue)(Ref);
static void (*Free)(void *), (*CloseKey)(Ref), (*SaveSigned)(Ref, long long), (*SetModuleAttribs)(Ref, const char *, int, int);
static long long (*LoadSigned)(Ref);
static int (*CreateCommand)(Ref, const char *, Command, const char *, int, int, int);
static int (*AddACLCategory)(Ref, const char *), (*SetCommandACLCategories)(Ref, const char *);
static int (*RegisterNumericConfig)(Ref, const char *, long long, unsigned, long long, long long, void *, void *, void *, void *);
static int (*LoadConfigs)(Ref), (*ReplicateVerbatim)(Ref), (*ModuleTypeSetValue)(Ref, Ref, void *);
static int (*StringToLongLong)(Ref, long long *), (*ReplyWithLongLong)(Ref, long long), (*ReplyWithError)(Ref, const char *);

static Ref note_type;
static long long limit;

static void *new_note(long long number) {
    long long *note = Alloc(sizeof *note);
    *note = number;
    return note;
}

static void *load_note(Ref file, int version) { return new_note(LoadSigned(file)); }
static void save_note(Ref file, void *note) { SaveSigned(file, *(long long *)note); }
static long long get_limit(const char *name, void *unused) { return limit; }

static int set_limit(const char *name, long long value, void *unused, Ref *error) {
    limit = value;
    return 0;
}

static int set(Ref context, Ref *words, int count) {
    long long number;
    if (count != 3 || StringToLongLong(words[2], &number) || number > limit) return ReplyWithError(context, "ERR invalid note");
    Ref key = OpenKey(context, words[1], READ | WRITE);
    ModuleTypeSetValue(key, note_type, new_note(number));
    CloseKey(key);
    ReplicateVerbatim(context);
    return ReplyWithLongLong(context, number);
}

static int get(Ref context, Ref *words, int count) {
    Ref key = count == 2 ? OpenKey(context, words[1], READ) : 0;
    long long *note = key && ModuleTypeGetType(key) == note_type ? ModuleTypeGetValue(key) : 0;
    if (key) CloseKey(key);
    return note ? ReplyWithLongLong(context, *note) : ReplyWithError(context, "ERR no such note");
}

static int add_command(Ref context, const char *name, Command run, const char *flags) {
    return CreateCommand(context, name, run, flags, 1, 1, 1) || SetCommandACLCategories(GetCommand(context, name), "notes");
}

int RedisModule_OnLoad(Ref context, Ref *arguments, int count) {
    // A context begins with the function that looks up all others.
    int (*look_up)(const char *, void *) = *(void **)context;
#define IMPORT(name) if (look_up("RedisModule_" #name, &name)) return 1;
    IMPORT(OpenKey) IMPORT(GetCommand) IMPORT(CreateDataType) IMPORT(ModuleTypeGetType) IMPORT(Alloc) IMPORT(ModuleTypeGetValue)
    IMPORT(Free) IMPORT(CloseKey) IMPORT(SaveSigned) IMPORT(SetModuleAttribs) IMPORT(LoadSigned) IMPORT(CreateCommand)
    IMPORT(AddACLCategory) IMPORT(SetCommandACLCategories) IMPORT(RegisterNumericConfig) IMPORT(LoadConfigs)
    IMPORT(ReplicateVerbatim) IMPORT(ModuleTypeSetValue) IMPORT(StringToLongLong) IMPORT(ReplyWithLongLong) IMPORT(ReplyWithError)

    SetModuleAttribs(context, "notes", 1, 1);
    struct TypeMethods methods = {.version = 1, .load = load_note, .save = save_note, .free = Free};
    note_type = CreateDataType(context, "notes-num", 0, &methods);
    return !note_type || AddACLCategory(context, "notes") || add_command(context, "notes.set", set, "write") ||
           add_command(context, "notes.get", get, "readonly") ||
           RegisterNumericConfig(context, "limit", 100, 0, 0, 1000000, get_limit, set_limit, 0, 0) || LoadConfigs(context);
}
