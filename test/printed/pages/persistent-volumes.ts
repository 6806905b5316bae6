import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/persistent-volumes.md",
    sections: ["Declare a volume", "Move a volume to another node", "Export and import"],
    runsShBlocks: true,
    rules: [
      // The page shows the volume on n1, but any node could get it.
      {
        command: /^skein up$/,
        before: ["skein node cordon n2", "skein node cordon n3"],
        after: ["skein node uncordon n2", "skein node uncordon n3"],
      },
    ],
  },
];
