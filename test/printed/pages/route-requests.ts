import type { PageSetup } from "../transcripts/setup.ts";

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/route-requests.md",
    sharesCluster: true,
    before: ["cp examples/route-requests.yaml compose.yaml"],
  },
];
