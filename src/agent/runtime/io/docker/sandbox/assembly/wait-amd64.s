# The wait program for amd64. ../../address/wait-executable.ts has the same in C.
# After a change, run `node scripts/assemble.ts`.
# A system call overwrites only rax, rcx and r11.

        .intel_syntax noprefix
        .text
        pop rax                         # argc
        lea rbx, [rsp+8]                # the command
        lea rbp, [rbx+rax*8]            # envp
        sub rsp, 0x50000                # 256 bytes of scratch space, then a buffer for a path
        lea r9, [rip+empty]             # PATH, empty so far
        mov r8, rbp
variable:
        mov rdx, [r8]
        add r8, 8
        test rdx, rdx
        jz find
        cmp dword ptr [rdx], 0x48544150 # "PATH"
        jne variable
        cmp byte ptr [rdx+4], '='
        jne variable
        lea r9, [rdx+5]
        jmp variable
find:
        mov r12, [rbx]                  # the file to execute
        mov rsi, r12
slash:
        lodsb
        cmp al, '/'
        je direct
        test al, al
        jnz slash
        lea r12, [rsp+256]
search:
        mov rdi, r12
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
        jmp check
direct:
        xor r9d, r9d
check:
        mov rdi, r12
        mov rsi, rsp
        mov eax, 4                      # stat
        syscall
        test eax, eax
        jnz next
        test dword ptr [rsp+24], 0x8000 # st_mode: a regular file?
        jz next
        mov esi, 1                      # X_OK
        mov eax, 21                     # access
        syscall
        test eax, eax
        jz wait
next:
        test r9, r9
        jnz search
        mov r12, [rbx]
        lea r13, [rip+missing]
        mov r14d, 127
        jmp fail
wait:
        lea rdi, [rip+flag]
        mov esi, 0x80000                # O_RDONLY | O_CLOEXEC
        mov eax, 2                      # open
        syscall
        mov r13, rax
        mov r14d, [rip+attempts]
poll:
        mov rdi, r13
        mov rsi, rsp
        mov edx, 4
        xor r10d, r10d
        mov [rsp], r10
        mov eax, 17                     # pread
        syscall
        test eax, eax
        js exec
        mov eax, [rsp]
        cmp eax, [rip+ready]
        je exec
        mov qword ptr [rsp], 0
        mov qword ptr [rsp+8], 2000000  # 2 ms
        mov rdi, rsp
        xor esi, esi
        mov eax, 35                     # nanosleep
        syscall
        dec r14d
        jnz poll
exec:
        mov rdi, r12
        mov rsi, rbx
        mov rdx, rbp
        mov eax, 59                     # execve
        syscall
        mov r14d, 1
        lea r13, [rip+missing]
        cmp eax, -2                     # ENOENT
        je fail
        lea r13, [rip+format]
        cmp eax, -8                     # ENOEXEC
        je fail
        lea r13, [rip+denied]
fail:                                   # r12: the file, r13: the reason, r14: the exit status
        lea rsi, [rip+subject]
        call print
        mov rsi, r12
        call print
        mov rsi, r13
        call print
        mov edi, r14d
        mov eax, 231                    # exit_group
        syscall
print:                                  # rsi: a string
        mov rdx, -1
length:
        inc rdx
        cmp byte ptr [rsi+rdx], 0
        jne length
        mov edi, 2
        mov eax, 1                      # write
        syscall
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

# buildWaitExecutable appends these.
attempts:
        .set ready, attempts + 4
        .set flag, attempts + 8
