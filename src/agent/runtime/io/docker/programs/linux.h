// The entry point and the system calls of Linux on amd64 and arm64. The programs use no C library,
// so they run in any image. After a change in this folder, run `node scripts/compile-programs.ts`.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#if defined(__x86_64__)

#define BY_ARCHITECTURE(amd64, arm64) (amd64)

__asm__(".globl _start\n"
        "_start: mov %rsp, %rdi\n"
        "        call start\n");

static inline long system_call(long number, long a, long b, long c, long d) {
  register long r10 __asm__("r10") = d;
  register long r8 __asm__("r8") = 0;
  __asm__ volatile("syscall"
                   : "+a"(number)
                   : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8)
                   : "rcx", "r11", "memory");
  return number;
}

#elif defined(__aarch64__)

#define BY_ARCHITECTURE(amd64, arm64) (arm64)

__asm__(".globl _start\n"
        "_start: mov x0, sp\n"
        "        bl start\n");

static inline long system_call(long number, long a, long b, long c, long d) {
  register long x8 __asm__("x8") = number;
  register long x0 __asm__("x0") = a;
  register long x1 __asm__("x1") = b;
  register long x2 __asm__("x2") = c;
  register long x3 __asm__("x3") = d;
  register long x4 __asm__("x4") = 0;
  __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
  return x0;
}

#endif

// Returns the result, or the negated error number. Missing arguments are zero.
#define SYSCALL(...) SYSCALL_PADDED(__VA_ARGS__, 0, 0, 0, 0, 0)
#define SYSCALL_PADDED(number, a, b, c, d, ...) \
  system_call(number, (long)(a), (long)(b), (long)(c), (long)(d))

enum {
  SYS_CLOSE = BY_ARCHITECTURE(3, 57),
  SYS_EXECVE = BY_ARCHITECTURE(59, 221),
  SYS_EXIT_GROUP = BY_ARCHITECTURE(231, 94),
  SYS_FACCESSAT = BY_ARCHITECTURE(269, 48),
  SYS_GETPID = BY_ARCHITECTURE(39, 172),
  SYS_GETSID = BY_ARCHITECTURE(124, 156),
  SYS_GETUID = BY_ARCHITECTURE(102, 174),
  SYS_GETXATTR = BY_ARCHITECTURE(191, 8),
  SYS_NANOSLEEP = BY_ARCHITECTURE(35, 101),
  SYS_NEWFSTATAT = BY_ARCHITECTURE(262, 79),
  SYS_OPENAT = BY_ARCHITECTURE(257, 56),
  SYS_PRCTL = BY_ARCHITECTURE(157, 167),
  SYS_PREAD = BY_ARCHITECTURE(17, 67),
  SYS_RT_SIGACTION = BY_ARCHITECTURE(13, 134),
  SYS_RT_SIGPROCMASK = BY_ARCHITECTURE(14, 135),
  SYS_RT_SIGTIMEDWAIT = BY_ARCHITECTURE(128, 137),
  SYS_STATFS = BY_ARCHITECTURE(137, 43),
  SYS_UMASK = BY_ARCHITECTURE(95, 166),
  SYS_WRITE = BY_ARCHITECTURE(1, 64),
};

enum { ENOENT = 2, ENOEXEC = 8, EACCES = 13 };

// Each program defines this, and returns its exit status.
static int run(char **argv, char **environment);

// The kernel's initial stack holds argc, then argv and the environment, each ended by NULL.
__attribute__((used, noreturn)) static void start(long *stack) {
  char **argv = (char **)stack + 1;
  SYSCALL(SYS_EXIT_GROUP, run(argv, argv + stack[0] + 1));
  __builtin_unreachable();
}
