import type { PageSetup } from "../transcripts/setup.ts";

const page = "docs/how-to/troubleshooting.md";

const failingShop = `
name: shop
services:
  web: {image: "example/web:1", x-ingress: ["shop.localhost:80"]}
  api:
    image: example/api:1
    x-ingress: [{host: shop.localhost, path: /api, port: 80}]
  worker:
    image: example/worker:1
    deploy: {resources: {reservations: {memory: 16G}}}
`;

const workingShop = `
name: shop
services:
  web: {image: "example/web:1"}
  db: {image: "postgres:17", expose: [5432]}
`;

const dropForwardedPackets =
  "nft 'add table inet host; add chain inet host forward { type filter hook forward priority 0; policy drop; }'";

const engineRoot = "$(docker info --format {{.DockerRootDir}})";
// The first command makes sure that this is the test host's own disk. `fallocate` fails for lack of
// space, but keeps what it has allocated.
const fillEngineDisk = `findmnt --noheadings --output SOURCE ${engineRoot} | grep /dev/loop &&
  ! fallocate --length 1T ${engineRoot}/filler`;

export const pages: readonly PageSetup[] = [
  {
    page,
    simulate: {
      program: ({ request, print, exit }) => {
        if (request.template.image !== "example/api:1") return;
        print("stderr", "DATABASE_URL is not set");
        exit(1);
      },
    },
    files: { "compose.yaml": failingShop },
    before: ["skein up --no-wait"],
    rules: [
      { command: /^skein status$/, repeatMs: 60_000 },
      { command: /^skein why http/, status: 1 },
    ],
  },
  {
    page,
    sections: ["A service cannot reach another", "A disk is full"],
    engines: true,
    engineDiskSize: "1G",
    nodes: 1,
    files: { "compose.yaml": workingShop },
    before: ["skein up"],
    rules: [
      { command: /^skein why web --to /, status: 1 },
      {
        command: /^skein doctor$/,
        before: [dropForwardedPackets],
        after: ["nft delete table inet host"],
      },
      { prose: /names the node and the file system/, before: [fillEngineDisk], repeatMs: 60_000 },
      { prose: /notices that it can write/, before: [`rm ${engineRoot}/filler`], repeatMs: 60_000 },
    ],
  },
];
