import { loseQuorum } from "../steps.ts";
import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/high-availability.md",
    rules: [
      { prose: /Deploy the file with `skein up`/, before: ["skein up"] },
      { prose: /n2 and n3 of three nodes are down/, before: [loseQuorum] },
      { command: /^skein scale /, status: 5 },
    ],
  },
];
