import { buildExecutable } from "./static-executable.ts";

/**
 * Generates a container's launcher, which needs neither a shell nor a library in the image. In C:
 *
 *     for (char **item = each of argv + 1, and of environ)
 *       for (each pair of the table)
 *         if (strcmp(*item, pair.from) == 0) { *item = pair.to; break; }
 *     execvp(argv[1], argv + 1);
 *     write(2, message, 63);
 *     _exit(127);
 *
 * The code is followed by `message`, of 64 bytes, and `table`: strings that end with an empty one.
 */

const amd64 = `
  58                    ;          pop rax                         // argc
  49 89 e0              ;          mov r8, rsp                     // the cursor, at argv[0]
  48 8d 5c 24 08        ;          lea rbx, [rsp+8]                // the command
  48 8d 2c c3           ;          lea rbp, [rbx+rax*8]            // envp
  48 81 ec 00 00 05 00  ;          sub rsp, 0x50000                // a buffer for a path
  4c 8d 0d 03 01 00 00  ;          lea r9, [rip+table-1]           // PATH, empty so far
  49 83 c0 08           ; item:    add r8, 8
  49 8b 10              ;          mov rdx, [r8]
  48 85 d2              ;          test rdx, rdx
  75 07                 ;          jnz lookup
  49 39 e8              ;          cmp r8, rbp                     // the end of argv, or of envp?
  72 ef                 ;          jb item
  eb 42                 ;          jmp run
  48 8d 35 ea 00 00 00  ; lookup:  lea rsi, [rip+table]
  80 3e 00              ; pair:    cmp byte ptr [rsi], 0
  74 11                 ;          je path
  48 89 d7              ;          mov rdi, rdx
  ac                    ; compare: lodsb
  ae                    ;          scasb
  75 24                 ;          jne skip
  84 c0                 ;          test al, al
  75 f8                 ;          jnz compare
  48 89 f2              ;          mov rdx, rsi                    // the replacement follows
  49 89 30              ;          mov [r8], rsi
  49 39 e8              ; path:    cmp r8, rbp
  72 cb                 ;          jb item
  81 3a 50 41 54 48     ;          cmp dword ptr [rdx], 0x48544150 // "PATH"
  75 c3                 ;          jne item
  80 7a 04 3d           ;          cmp byte ptr [rdx+4], '='
  75 bd                 ;          jne item
  4c 8d 4a 05           ;          lea r9, [rdx+5]
  eb b7                 ;          jmp item
  ac                    ; more:    lodsb
  84 c0                 ; skip:    test al, al
  75 fb                 ;          jnz more
  ac                    ; value:   lodsb
  84 c0                 ;          test al, al
  75 fb                 ;          jnz value
  eb c5                 ;          jmp pair
  48 8b 3b              ; run:     mov rdi, [rbx]
  48 89 fe              ;          mov rsi, rdi
  ac                    ; slash:   lodsb
  3c 2f                 ;          cmp al, '/'
  74 2b                 ;          je direct
  84 c0                 ;          test al, al
  75 f7                 ;          jnz slash
  48 89 e7              ; search:  mov rdi, rsp
  4c 89 ce              ;          mov rsi, r9
  ac                    ; prefix:  lodsb
  aa                    ;          stosb
  3c 3a                 ;          cmp al, ':'
  74 06                 ;          je join
  84 c0                 ;          test al, al
  75 f6                 ;          jnz prefix
  31 f6                 ;          xor esi, esi                    // the last directory
  49 89 f1              ; join:    mov r9, rsi
  c6 47 ff 2f           ;          mov byte ptr [rdi-1], '/'
  48 8b 33              ;          mov rsi, [rbx]
  ac                    ; name:    lodsb
  aa                    ;          stosb
  84 c0                 ;          test al, al
  75 fa                 ;          jnz name
  48 89 e7              ;          mov rdi, rsp
  eb 03                 ;          jmp exec
  45 31 c9              ; direct:  xor r9d, r9d
  48 89 de              ; exec:    mov rsi, rbx
  48 89 ea              ;          mov rdx, rbp
  b8 3b 00 00 00        ;          mov eax, 59                     // execve
  0f 05                 ;          syscall
  4d 85 c9              ;          test r9, r9
  75 c4                 ;          jnz search
  bf 02 00 00 00        ;          mov edi, 2
  48 8d 35 18 00 00 00  ;          lea rsi, [rip+message]
  ba 3f 00 00 00        ;          mov edx, 63
  b8 01 00 00 00        ;          mov eax, 1                      // write
  0f 05                 ;          syscall
  bf 7f 00 00 00        ;          mov edi, 127
  b8 e7 00 00 00        ;          mov eax, 231                    // exit_group
  0f 05                 ;          syscall
`;

const arm64 = `
  f94003e0  ;          ldr x0, [sp]                    // argc
  910023ea  ;          add x10, sp, #8                 // the cursor, at argv[0]
  910043e1  ;          add x1, sp, #16                 // the command
  8b000c22  ;          add x2, x1, x0, lsl #3          // envp
  d14143ff  ;          sub sp, sp, #0x50000            // a buffer for a path
  70000a49  ;          adr x9, table-1                 // PATH, empty so far
  52882a0b  ;          mov w11, #0x4150
  72a90a8b  ;          movk w11, #0x4854, lsl #16      // "PATH"
  f8408d43  ; item:    ldr x3, [x10, #8]!
  b5000083  ;          cbnz x3, lookup
  eb02015f  ;          cmp x10, x2                     // the end of argv, or of envp?
  54ffffa3  ;          b.lo item
  1400001b  ;          b run
  10000964  ; lookup:  adr x4, table
  39400086  ; pair:    ldrb w6, [x4]
  34000126  ;          cbz w6, path
  aa0303e5  ;          mov x5, x3
  38401486  ; compare: ldrb w6, [x4], #1
  384014a7  ;          ldrb w7, [x5], #1
  6b0700df  ;          cmp w6, w7
  540001e1  ;          b.ne skip
  35ffff86  ;          cbnz w6, compare
  aa0403e3  ;          mov x3, x4                      // the replacement follows
  f9000144  ;          str x4, [x10]
  eb02015f  ; path:    cmp x10, x2
  54fffde3  ;          b.lo item
  b9400066  ;          ldr w6, [x3]
  6b0b00df  ;          cmp w6, w11
  54fffd81  ;          b.ne item
  39401066  ;          ldrb w6, [x3, #4]
  7100f4df  ;          cmp w6, #'='
  54fffd21  ;          b.ne item
  91001469  ;          add x9, x3, #5
  17ffffe7  ;          b item
  38401486  ; more:    ldrb w6, [x4], #1
  35ffffe6  ; skip:    cbnz w6, more
  38401486  ; value:   ldrb w6, [x4], #1
  35ffffe6  ;          cbnz w6, value
  17ffffe8  ;          b pair
  f9400020  ; run:     ldr x0, [x1]
  aa0003e4  ;          mov x4, x0
  38401486  ; slash:   ldrb w6, [x4], #1
  7100bcdf  ;          cmp w6, #'/'
  54000220  ;          b.eq direct
  35ffffa6  ;          cbnz w6, slash
  910003e5  ; search:  mov x5, sp
  38401526  ; prefix:  ldrb w6, [x9], #1
  380014a6  ;          strb w6, [x5], #1
  7100e8df  ;          cmp w6, #':'
  54000060  ;          b.eq join
  35ffff86  ;          cbnz w6, prefix
  d2800009  ;          mov x9, #0                      // the last directory
  528005e6  ; join:    mov w6, #'/'
  381ff0a6  ;          sturb w6, [x5, #-1]
  f9400024  ;          ldr x4, [x1]
  38401486  ; name:    ldrb w6, [x4], #1
  380014a6  ;          strb w6, [x5], #1
  35ffffc6  ;          cbnz w6, name
  910003e0  ;          mov x0, sp
  14000002  ;          b exec
  d2800009  ; direct:  mov x9, #0
  d2801ba8  ; exec:    mov x8, #221                    // execve
  d4000001  ;          svc #0
  b5fffdc9  ;          cbnz x9, search
  d2800040  ;          mov x0, #2
  100000e1  ;          adr x1, message
  d28007e2  ;          mov x2, #63
  d2800808  ;          mov x8, #64                     // write
  d4000001  ;          svc #0
  d2800fe0  ;          mov x0, #127
  d2800bc8  ;          mov x8, #94                     // exit_group
  d4000001  ;          svc #0
`;

const message = `${"skein: the command is not an executable file in the container".padEnd(62)}\n`;

/** No text may contain NUL, and none of the keys may be empty. */
export function buildLauncher(
  architecture: string,
  replacements: ReadonlyMap<string, string>,
): Buffer | undefined {
  const strings = [message, ...[...replacements].flat(), ""];
  return buildExecutable(
    architecture,
    { amd64, arm64 },
    strings.map((each) => `${each}\0`).join(""),
  );
}
