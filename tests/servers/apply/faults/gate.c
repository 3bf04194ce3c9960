// Makes a process ask the test before it sends a command, starts a program, signals a process or replaces a file.
// gate.rs compiles this, loads it with LD_PRELOAD, and answers on the socket in GATE_SOCKET. For Linux on x86-64.
//
// A question is a connection with the type of the operation, its object and its data, separated by NUL bytes. The answer
// is one byte. The operation waits for it, so a fault happens at exactly that point.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <ctype.h>
#include <dlfcn.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <spawn.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <ucontext.h>
#include <unistd.h>

// The values of `Answer` in gate.rs.
enum { PROCEED = 'p', PROCEED_AND_ASK_AGAIN = 'a', FAIL = 'f' };

static struct sockaddr_un test = {.sun_family = AF_UNIX};
static typeof(posix_spawnp) *real_posix_spawnp;
static typeof(execvp) *real_execvp;

// Allocates nothing, because it also runs in a signal handler and after `fork`.
static char ask(const char *type, const char *object, const void *data, size_t size) {
    struct iovec parts[] = {{(void *)type, strlen(type) + 1}, {(void *)object, strlen(object) + 1}, {(void *)data, size}};
    struct msghdr question = {.msg_iov = parts, .msg_iovlen = 3};
    int saved_errno = errno, fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char answer = FAIL;
    if (connect(fd, (struct sockaddr *)&test, sizeof test) == 0 && sendmsg(fd, &question, MSG_NOSIGNAL) > 0) {
        shutdown(fd, SHUT_WR);
        while (read(fd, &answer, 1) < 0 && errno == EINTR) {}
    }
    close(fd);
    errno = saved_errno;
    return answer;
}

static ssize_t send_commands(int fd, const void *data, size_t size, int flags) {
    struct sockaddr_in peer;
    socklen_t length = sizeof peer;
    char address[32] = "";
    if (getpeername(fd, (struct sockaddr *)&peer, &length) == 0 && peer.sin_family == AF_INET)
        snprintf(address, sizeof address, "%s:%d", inet_ntoa(peer.sin_addr), ntohs(peer.sin_port));
    char answer = ask("send", address, data, size);
    if (answer == FAIL) {
        shutdown(fd, SHUT_RDWR);
        errno = ECONNRESET;
        return -1;
    }
    ssize_t sent = sendto(fd, data, size, flags, NULL, 0);
    if (answer == PROCEED_AND_ASK_AGAIN) ask("sent", address, data, size);
    return sent;
}

ssize_t send(int fd, const void *data, size_t size, int flags) {
    if (size > 0 && *(const char *)data == '*') return send_commands(fd, data, size, flags);
    return sendto(fd, data, size, flags, NULL, 0);
}

// RESP starts with `*`, and a request to the script behind ssh with a digit.
ssize_t write(int fd, const void *data, size_t size) {
    struct stat file;
    if (fd > STDERR_FILENO && size > 0 && fstat(fd, &file) == 0) {
        unsigned char first = *(const unsigned char *)data;
        if (S_ISSOCK(file.st_mode) && first == '*') return send_commands(fd, data, size, MSG_NOSIGNAL);
        if (S_ISFIFO(file.st_mode) && isdigit(first) && ask("request", "", data, size) == FAIL) {
            errno = EPIPE;
            return -1;
        }
    }
    return syscall(SYS_write, fd, data, size);
}

static char ask_to_run(char *const words[]) {
    char line[4096];
    size_t size = 0;
    for (; *words && size + strlen(*words) < sizeof line; words++) size = stpcpy(line + size, *words) + 1 - line;
    return ask("run", "", line, size);
}

int posix_spawnp(pid_t *pid, const char *file, const posix_spawn_file_actions_t *actions,
                 const posix_spawnattr_t *attributes, char *const words[], char *const environment[]) {
    return ask_to_run(words) == FAIL ? EIO : real_posix_spawnp(pid, file, actions, attributes, words, environment);
}

int execvp(const char *file, char *const words[]) {
    if (ask_to_run(words) != FAIL) return real_execvp(file, words);
    errno = EIO;
    return -1;
}

static void on_system_call(int number, siginfo_t *call, void *context) {
    (void)number;
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    long result = -EIO;
    if (ask(call->si_syscall == SYS_kill ? "signal" : "rename", "", "", 0) != FAIL) {
        result = syscall(call->si_syscall, registers[REG_RDI], registers[REG_RSI], registers[REG_RDX],
                         registers[REG_R10], registers[REG_R8]);
        if (result < 0) result = -errno;
    }
    registers[REG_RAX] = result;
}

// rustix makes system calls without the C library, so only the kernel sees them. The filter traps those that come from
// the program's own code. That leaves out the handler, and child processes, which inherit the filter but use the C library.
static void trap_system_calls(void) {
    unsigned program = getauxval(AT_ENTRY) >> 32;
    // A debug build is linked at a fixed address, in the first 4 GB.
    unsigned lowest = program == 0 ? 0 : program - 1;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_kill, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_rename, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat2, 0, 4),
        // The upper half of the caller's address. The program may cross a boundary of 4 GB.
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, instruction_pointer) + 4),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, lowest, 0, 2),
        BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, program + 1, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    struct sigaction action = {.sa_sigaction = on_system_call, .sa_flags = SA_SIGINFO};
    if (sigaction(SIGSYS, &action, NULL) || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter))
        abort();
}

__attribute__((constructor)) static void start(void) {
    strncpy(test.sun_path, getenv("GATE_SOCKET"), sizeof test.sun_path - 1);
    // Not for ssh and the servers.
    unsetenv("LD_PRELOAD");
    real_posix_spawnp = dlsym(RTLD_NEXT, "posix_spawnp");
    real_execvp = dlsym(RTLD_NEXT, "execvp");
    trap_system_calls();
}
