# The launcher program for amd64. ../launcher-executable.ts has the same in C.
# After a change, run `node scripts/assemble.ts`.
# A system call overwrites only rax, rcx and r11.

        .intel_syntax noprefix
        .text
        pop rax                         # argc
        mov r8, rsp                     # the cursor, at argv[0]
        lea rbx, [rsp+8]                # the command
        lea rbp, [rbx+rax*8]            # envp
        sub rsp, 0x50000                # a buffer for a path
        lea r9, [rip+table-1]           # PATH, empty so far
item:
        add r8, 8
        mov rdx, [r8]
        test rdx, rdx
        jnz lookup
        cmp r8, rbp                     # the end of argv, or of envp?
        jb item
        jmp run
lookup:
        lea rsi, [rip+table]
pair:
        cmp byte ptr [rsi], 0
        je path
        mov rdi, rdx
compare:
        lodsb
        scasb
        jne skip
        test al, al
        jnz compare
        mov rdx, rsi                    # the replacement follows
        mov [r8], rsi
path:
        cmp r8, rbp
        jb item
        cmp dword ptr [rdx], 0x48544150 # "PATH"
        jne item
        cmp byte ptr [rdx+4], '='
        jne item
        lea r9, [rdx+5]
        jmp item
more:
        lodsb
skip:
        test al, al
        jnz more
value:
        lodsb
        test al, al
        jnz value
        jmp pair
run:
        mov rdi, [rbx]
        mov rsi, rdi
slash:
        lodsb
        cmp al, '/'
        je direct
        test al, al
        jnz slash
search:
        mov rdi, rsp
        mov rsi, r9
prefix:
        lodsb
        stosb
        cmp al, ':'
        je join
        test al, al
        jnz prefix
        xor esi, esi                    # the last directory
join:
        mov r9, rsi
        mov byte ptr [rdi-1], '/'
        mov rsi, [rbx]
name:
        lodsb
        stosb
        test al, al
        jnz name
        mov rdi, rsp
        jmp exec
direct:
        xor r9d, r9d
exec:
        mov rsi, rbx
        mov rdx, rbp
        mov eax, 59                     # execve
        syscall
        test r9, r9
        jnz search
        mov edi, 2
        lea rsi, [rip+message]
        mov edx, 63
        mov eax, 1                      # write
        syscall
        mov edi, 127
        mov eax, 231                    # exit_group
        syscall

# buildLauncher appends the message and the table.
message:
        .set table, message + 64
