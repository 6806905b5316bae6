import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  {
    page: "docs/kubernetes/guide.md",
    runsShBlocks: true,
    runBy: "test/e2e/kubernetes/guide.test.ts",
  },
];
