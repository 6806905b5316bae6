// The wait program for arm64. ../../address/wait-executable.ts has the same in C.
// After a change, run `node scripts/assemble.ts`.
// A system call overwrites only x0.

        .text
        ldr x0, [sp]                    // argc
        add x19, sp, #16                // the command
        add x20, x19, x0, lsl #3        // envp
        sub sp, sp, #0x50000            // 256 bytes of scratch space, then a buffer for a path
        adr x9, empty                   // PATH, empty so far
        mov w11, #0x4150
        movk w11, #0x4854, lsl #16      // "PATH"
        mov x10, x20
variable:
        ldr x3, [x10], #8
        cbz x3, find
        ldr w6, [x3]
        cmp w6, w11
        b.ne variable
        ldrb w6, [x3, #4]
        cmp w6, #'='
        b.ne variable
        add x9, x3, #5
        b variable
find:
        ldr x21, [x19]                  // the file to execute
        mov x4, x21
slash:
        ldrb w6, [x4], #1
        cmp w6, #'/'
        b.eq direct
        cbnz w6, slash
        add x21, sp, #256
search:
        mov x5, x21
prefix:
        ldrb w6, [x9], #1
        strb w6, [x5], #1
        cmp w6, #':'
        b.eq join
        cbnz w6, prefix
        mov x9, #0                      // the last directory
join:
        mov w6, #'/'
        sturb w6, [x5, #-1]
        ldr x4, [x19]
name:
        ldrb w6, [x4], #1
        strb w6, [x5], #1
        cbnz w6, name
        b check
direct:
        mov x9, #0
check:
        mov x0, #-100                   // AT_FDCWD
        mov x1, x21
        mov x2, sp
        mov x3, #0
        mov x8, #79                     // newfstatat
        svc #0
        cbnz x0, next
        ldr w6, [sp, #16]               // st_mode
        tbz w6, #15, next               // a regular file?
        mov x0, #-100
        mov x2, #1                      // X_OK
        mov x8, #48                     // faccessat
        svc #0
        cbz x0, wait
next:
        cbnz x9, search
        ldr x21, [x19]
        adr x22, missing
        mov x23, #127
        b fail
wait:
        mov x0, #-100
        adr x1, flag
        mov x2, #0x80000                // O_RDONLY | O_CLOEXEC
        mov x8, #56                     // openat
        svc #0
        mov x22, x0
        adr x6, attempts
        ldp w23, w24, [x6]              // and `ready`
poll:
        mov x0, x22
        mov x1, sp
        mov x2, #4
        mov x3, #0
        str xzr, [sp]
        mov x8, #67                     // pread
        svc #0
        tbnz x0, #63, exec
        ldr w6, [sp]
        cmp w6, w24
        b.eq exec
        mov x6, #0x8480
        movk x6, #0x1e, lsl #16         // 2 ms
        stp xzr, x6, [sp]
        mov x0, sp
        mov x1, #0
        mov x8, #101                    // nanosleep
        svc #0
        subs w23, w23, #1
        b.ne poll
exec:
        mov x0, x21
        mov x1, x19
        mov x2, x20
        mov x8, #221                    // execve
        svc #0
        mov x23, #1
        adr x22, missing
        cmn x0, #2                      // ENOENT
        b.eq fail
        adr x22, format
        cmn x0, #8                      // ENOEXEC
        b.eq fail
        adr x22, denied
fail:                                   // x21: the file, x22: the reason, x23: the exit status
        adr x1, subject
        bl print
        mov x1, x21
        bl print
        mov x1, x22
        bl print
        mov x0, x23
        mov x8, #94                     // exit_group
        svc #0
print:                                  // x1: a string
        mov x2, #-1
length:
        add x2, x2, #1
        ldrb w6, [x1, x2]
        cbnz w6, length
        mov x0, #2
        mov x8, #64                     // write
        svc #0
        ret

subject:
        .ascii "exec "
empty:
        .byte 0
missing:
        .asciz ": no such file or directory\n"
format:
        .asciz ": exec format error\n"
denied:
        .asciz ": operation not permitted\n"

// buildWaitExecutable appends these.
        .balign 4
attempts:
        .set flag, attempts + 8
