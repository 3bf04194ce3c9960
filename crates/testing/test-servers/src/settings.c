// A module for tests that only has settings, and accepts any text for them. It stands in for a real module, whose name is
// in the macro NAME. SETTINGS lists the name and the default of each setting.

typedef void *Ref;

// The flag for a setting whose name does not start with that of the module.
enum { UNPREFIXED = 1 << 9 };

static Ref (*HoldString)(Ref, Ref);
static void (*SetModuleAttribs)(Ref, const char *, int, int);
static int (*RegisterStringConfig)(Ref, const char *, const char *, unsigned, void *, void *, void *, void *);
static int (*LoadConfigs)(Ref);

static struct { const char *name, *initial; Ref value; } settings[] = {SETTINGS};

static Ref get(const char *name, Ref *stored) { return *stored; }

static int set(const char *name, Ref value, Ref *stored, Ref *error) {
    *stored = HoldString(0, value);
    return 0;
}

int RedisModule_OnLoad(Ref context, Ref *arguments, int count) {
    // A context begins with the function that looks up all others.
    int (*look_up)(const char *, void *) = *(void **)context;
#define IMPORT(name) if (look_up("RedisModule_" #name, &name)) return 1;
    IMPORT(HoldString) IMPORT(SetModuleAttribs) IMPORT(RegisterStringConfig) IMPORT(LoadConfigs)

    SetModuleAttribs(context, NAME, 1, 1);
    for (unsigned i = 0; i < sizeof settings / sizeof *settings; i++) {
        if (RegisterStringConfig(context, settings[i].name, settings[i].initial, UNPREFIXED, get, set, 0, &settings[i].value)) return 1;
    }
    return LoadConfigs(context);
}
