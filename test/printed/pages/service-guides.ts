import { composeProgram } from "../../../scripts/compose-tool.ts";
import type { PageSetup } from "../transcripts/setup.ts";

/** For a page that shows what its containers really print or serve. One node starts fastest. */
const oneEngine = { engines: true, nodes: 1 } as const;

export const pages: readonly PageSetup[] = [
  { page: "docs/how-to/update-a-service.md", ...oneEngine },
  { page: "docs/how-to/update-a-service.md", sections: ["Promote from staging to production"] },
  {
    page: "docs/how-to/update-a-service.md",
    sections: ["Upgrade PostgreSQL", "Rotate a database's password"],
    runBy: "test/e2e/storage/databases/postgres-upgrade.long.test.ts",
  },
  { page: "docs/how-to/run-jobs.md", ...oneEngine },
  { page: "docs/how-to/secrets-and-files.md", ...oneEngine },
  { page: "docs/how-to/route-requests.md", ...oneEngine },
  {
    page: "docs/how-to/migrate-from-compose.md",
    ...oneEngine,
    replace: { "docker compose": composeProgram },
  },
  {
    page: "docs/how-to/connect-services.md",
    engines: true,
    nodes: 2,
    rules: [{ command: /^skein why .* --to /, status: 1 }],
  },
  { page: "docs/how-to/autoscaling.md", sharesCluster: true },
];
