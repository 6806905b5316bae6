export function formatKeyHolderNotice(node: string): string {
  return `notice: ${node} has held the cluster key, which admits nodes and decrypts all secrets. If its disk leaves your control, run on a member: skein node rotate-key\n`;
}
