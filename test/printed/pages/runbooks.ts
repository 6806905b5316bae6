import type { PageSetup } from "../transcripts/setup.ts";

/** These guides need systemd, a real database or an issuer, so each has a test with its own hosts. */
export const pages: readonly PageSetup[] = Object.entries({
  "backup-and-restore": "storage/backup-guide.long.test.ts",
  install: "install/install-guide.long.online.test.ts",
  nodes: "install/nodes-guide.long.online.test.ts",
  "public-address": "replication/failover-guides.long.test.ts",
  "replicate-volumes": "replication/failover-guides.long.test.ts",
  "serve-https": "edge/https-guide.test.ts",
}).map(([page, test]) => ({ page: `docs/how-to/${page}.md`, runBy: `test/e2e/${test}` }));
