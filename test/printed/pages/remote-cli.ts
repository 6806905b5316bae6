import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/remote-cli.md",
    before: ["umask 077; skein token create --role admin >prod.token"],
    // A workstation has no data directory, which would take precedence over the current context.
    rules: [{ command: /^skein ctx add /, before: ["unset SKEIN_DATA_DIR"] }],
  },
];
