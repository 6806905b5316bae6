import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  { page: "docs/how-to/upgrade.md", runBy: "test/e2e/upgrade/old-proxies.test.ts" },
];
