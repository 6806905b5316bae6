import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/access-control.md",
    nodes: 1,
    rules: [
      { command: /skein node drain/, status: 8 },
      { command: /skein whoami/, prose: /her token is refused/, status: 8 },
    ],
  },
  {
    page: "docs/how-to/admission-policy.md",
    sections: ["Set a policy"],
    nodes: 1,
    runsShBlocks: true,
    rules: [{ command: /^skein up$/, prose: /is refused/, status: 8 }],
  },
];
