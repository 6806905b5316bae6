/** In hexadecimal, as `scripts/assemble.ts` writes it. */
type MachineCode = { readonly amd64: string; readonly arm64: string };

const machines = { amd64: 62, arm64: 183 };
const loadAddress = 0x400000;
const fileHeaderBytes = 64;
const programHeaderBytes = 56;

/** Returns a static ELF file, or undefined for another architecture. */
export function buildExecutable(
  architecture: string,
  machineCode: MachineCode,
  data: string | Uint8Array = "",
): Buffer | undefined {
  if (architecture !== "amd64" && architecture !== "arm64") return undefined;
  const code = Buffer.from(machineCode[architecture], "hex");
  const codeOffset = fileHeaderBytes + programHeaderBytes;
  const file = Buffer.concat([Buffer.alloc(codeOffset), code, Buffer.from(data)]);
  file.write("\x7fELF\x02\x01\x01", "latin1"); // 64 bits, little-endian, version 1
  file.writeUInt16LE(2, 16); // e_type: executable
  file.writeUInt16LE(machines[architecture], 18); // e_machine
  file.writeUInt32LE(1, 20); // e_version
  file.writeUInt32LE(loadAddress + codeOffset, 24); // e_entry
  file.writeUInt32LE(fileHeaderBytes, 32); // e_phoff
  file.writeUInt16LE(fileHeaderBytes, 52); // e_ehsize
  file.writeUInt16LE(programHeaderBytes, 54); // e_phentsize
  file.writeUInt16LE(1, 56); // e_phnum
  const segment = file.subarray(fileHeaderBytes);
  segment.writeUInt32LE(1, 0); // p_type: load
  segment.writeUInt32LE(5, 4); // p_flags: read and execute
  segment.writeUInt32LE(loadAddress, 16); // p_vaddr
  segment.writeUInt32LE(file.length, 32); // p_filesz
  segment.writeUInt32LE(file.length, 40); // p_memsz
  segment.writeUInt32LE(0x10000, 48); // p_align: the largest page size
  return file;
}
