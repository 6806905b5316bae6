import { buildExecutable } from "./static-executable.ts";

/**
 * Generates the only process of a sandbox, so that pods need neither a registry nor a binary in the
 * package. In C, it is:
 *
 *     signal(SIGCHLD, SIG_IGN);             // The kernel then reaps the orphans that it adopts.
 *     sigset_t set = { SIGINT, SIGTERM };
 *     sigprocmask(SIG_BLOCK, &set, NULL);   // Unless blocked, they are dropped for process 1.
 *     while (sigwaitinfo(&set, NULL) < 0);
 *     _exit(0);
 */

/** Bytes in memory order. A system call preserves its argument registers. */
const amd64 = `
  31 d2           ; xor  edx, edx       argument 3 is always NULL
  6a 08 41 5a     ; push 8; pop r10     argument 4 is always sizeof(sigset_t)
  52 52 52        ; push rdx (3 times)  sa_mask, sa_restorer, sa_flags
  6a 01           ; push 1              sa_handler = SIG_IGN
  48 89 e6        ; mov  rsi, rsp
  bf 11 00 00 00  ; mov  edi, 17        SIGCHLD
  b8 0d 00 00 00  ; mov  eax, 13        rt_sigaction
  0f 05           ; syscall
  68 02 40 00 00  ; push 0x4002         SIGINT and SIGTERM
  48 89 e6        ; mov  rsi, rsp
  31 ff           ; xor  edi, edi       SIG_BLOCK
  b8 0e 00 00 00  ; mov  eax, 14        rt_sigprocmask
  0f 05           ; syscall
  48 89 e7        ; mov  rdi, rsp
  31 f6           ; xor  esi, esi
  b8 80 00 00 00  ; wait: mov eax, 128  rt_sigtimedwait
  0f 05           ; syscall
  85 c0           ; test eax, eax
  78 f5           ; js   wait
  31 ff           ; xor  edi, edi
  b8 e7 00 00 00  ; mov  eax, 231       exit_group
  0f 05           ; syscall
`;

/** Instruction words. A system call overwrites only x0. */
const arm64 = `
  d2800002  ; mov  x2, #0               argument 3 is always NULL
  d2800103  ; mov  x3, #8               argument 4 is always sizeof(sigset_t)
  a9bf7fff  ; stp  xzr, xzr, [sp, #-16]!  sa_restorer, sa_mask
  d2800020  ; mov  x0, #1
  a9bf7fe0  ; stp  x0, xzr, [sp, #-16]!   sa_handler = SIG_IGN, sa_flags
  910003e1  ; mov  x1, sp
  d2800220  ; mov  x0, #17              SIGCHLD
  d28010c8  ; mov  x8, #134             rt_sigaction
  d4000001  ; svc  #0
  d2880040  ; mov  x0, #0x4002          SIGINT and SIGTERM
  f90003e0  ; str  x0, [sp]
  d2800000  ; mov  x0, #0               SIG_BLOCK
  d28010e8  ; mov  x8, #135             rt_sigprocmask
  d4000001  ; svc  #0
  d2800001  ; mov  x1, #0
  d2801128  ; mov  x8, #137             rt_sigtimedwait
  910003e0  ; wait: mov x0, sp
  d4000001  ; svc  #0
  b7ffffc0  ; tbnz x0, #63, wait
  d2800000  ; mov  x0, #0
  d2800bc8  ; mov  x8, #94              exit_group
  d4000001  ; svc  #0
`;

export function buildPauseExecutable(architecture: string): Buffer | undefined {
  return buildExecutable(architecture, { amd64, arm64 });
}
