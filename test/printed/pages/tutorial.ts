import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  { page: "docs/tutorial.md", runBy: "test/e2e/install/tutorial.long.online.test.ts" },
];
