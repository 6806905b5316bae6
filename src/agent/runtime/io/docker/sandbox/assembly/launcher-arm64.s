// The launcher program for arm64. ../launcher-executable.ts has the same in C.
// After a change, run `node scripts/assemble.ts`.
// A system call overwrites only x0.

        .text
        ldr x0, [sp]                    // argc
        add x10, sp, #8                 // the cursor, at argv[0]
        add x1, sp, #16                 // the command
        add x2, x1, x0, lsl #3          // envp
        sub sp, sp, #0x50000            // a buffer for a path
        adr x9, table-1                 // PATH, empty so far
        mov w11, #0x4150
        movk w11, #0x4854, lsl #16      // "PATH"
item:
        ldr x3, [x10, #8]!
        cbnz x3, lookup
        cmp x10, x2                     // the end of argv, or of envp?
        b.lo item
        b run
lookup:
        adr x4, table
pair:
        ldrb w6, [x4]
        cbz w6, path
        mov x5, x3
compare:
        ldrb w6, [x4], #1
        ldrb w7, [x5], #1
        cmp w6, w7
        b.ne skip
        cbnz w6, compare
        mov x3, x4                      // the replacement follows
        str x4, [x10]
path:
        cmp x10, x2
        b.lo item
        ldr w6, [x3]
        cmp w6, w11
        b.ne item
        ldrb w6, [x3, #4]
        cmp w6, #'='
        b.ne item
        add x9, x3, #5
        b item
more:
        ldrb w6, [x4], #1
skip:
        cbnz w6, more
value:
        ldrb w6, [x4], #1
        cbnz w6, value
        b pair
run:
        ldr x0, [x1]
        mov x4, x0
slash:
        ldrb w6, [x4], #1
        cmp w6, #'/'
        b.eq direct
        cbnz w6, slash
search:
        mov x5, sp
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
        ldr x4, [x1]
name:
        ldrb w6, [x4], #1
        strb w6, [x5], #1
        cbnz w6, name
        mov x0, sp
        b exec
direct:
        mov x9, #0
exec:
        mov x8, #221                    // execve
        svc #0
        cbnz x9, search
        mov x0, #2
        adr x1, message
        mov x2, #63
        mov x8, #64                     // write
        svc #0
        mov x0, #127
        mov x8, #94                     // exit_group
        svc #0

// buildLauncher appends the message and the table.
message:
        .set table, message + 64
