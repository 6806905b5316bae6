import type { PageSetup } from "../transcripts/setup.ts";

/** For a page that shows what its containers really print or serve. One node starts fastest. */
const oneEngine = { engines: true, nodes: 1 } as const;

export const pages: readonly PageSetup[] = [
  { page: "docs/how-to/update-a-service.md", ...oneEngine },
  { page: "docs/how-to/run-jobs.md", ...oneEngine },
  { page: "docs/how-to/secrets-and-files.md", ...oneEngine },
  { page: "docs/how-to/route-requests.md", ...oneEngine },
  {
    page: "docs/how-to/migrate-from-compose.md",
    ...oneEngine,
    // Debian's Compose is a program of its own, and joins the parts of a name with underscores.
    // That version cannot recreate a container on Docker 25 or newer, so it removes it first.
    replace: {
      "docker compose up -d --force-recreate": "docker-compose rm --force && docker-compose up -d",
      "docker compose": "docker-compose",
      "shop-web-1": "shop_web_1",
    },
  },
  {
    page: "docs/how-to/connect-services.md",
    engines: true,
    nodes: 2,
    rules: [{ command: /^skein why .* --to /, status: 1 }],
  },
  { page: "docs/how-to/autoscaling.md", sharesCluster: true },
];
