// The pause program for arm64. ../pause-executable.ts has the same in C.
// After a change, run `node scripts/assemble.ts` and give `pauseImage` a new tag.
// A system call overwrites only x0.

        .text
        mov x2, #0                      // argument 3 is always NULL
        mov x3, #8                      // argument 4 is always sizeof(sigset_t)
        stp xzr, xzr, [sp, #-16]!       // sa_restorer, sa_mask
        mov x0, #1
        stp x0, xzr, [sp, #-16]!        // sa_handler = SIG_IGN, sa_flags
        mov x1, sp
        mov x0, #17                     // SIGCHLD
        mov x8, #134                    // rt_sigaction
        svc #0
        mov x0, #0x4002                 // SIGINT and SIGTERM
        str x0, [sp]
        mov x0, #0                      // SIG_BLOCK
        mov x8, #135                    // rt_sigprocmask
        svc #0
        mov x1, #0
        mov x8, #137                    // rt_sigtimedwait
wait:
        mov x0, sp
        svc #0
        tbnz x0, #63, wait
        mov x0, #0
        mov x8, #94                     // exit_group
        svc #0
