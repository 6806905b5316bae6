# The pause program for amd64. ../pause-executable.ts has the same in C.
# After a change, run `node scripts/assemble.ts` and give `pauseImage` a new tag.
# A system call overwrites only rax, rcx and r11.

        .intel_syntax noprefix
        .text
        xor edx, edx                    # argument 3 is always NULL
        push 8
        pop r10                         # argument 4 is always sizeof(sigset_t)
        push rdx                        # sa_mask
        push rdx                        # sa_restorer
        push rdx                        # sa_flags
        push 1                          # sa_handler = SIG_IGN
        mov rsi, rsp
        mov edi, 17                     # SIGCHLD
        mov eax, 13                     # rt_sigaction
        syscall
        push 0x4002                     # SIGINT and SIGTERM
        mov rsi, rsp
        xor edi, edi                    # SIG_BLOCK
        mov eax, 14                     # rt_sigprocmask
        syscall
        mov rdi, rsp
        xor esi, esi
wait:
        mov eax, 128                    # rt_sigtimedwait
        syscall
        test eax, eax
        js wait
        xor edi, edi
        mov eax, 231                    # exit_group
        syscall
