import type { PageSetup } from "../transcripts/setup.ts";

const oneDockerNode = { engines: true, nodes: 1, kubectl: true, runsShBlocks: true } as const;

export const pages: readonly PageSetup[] = [
  {
    page: "docs/kubernetes/guide.md",
    runsShBlocks: true,
    runBy: "test/e2e/kubernetes/guide.test.ts",
  },
  {
    page: "docs/kubernetes/access.md",
    nodes: 1,
    kubectl: true,
    rules: [{ command: /get pods -n default|create deployment web|--privileged/, status: 1 }],
  },
  { page: "docs/kubernetes/storage.md", ...oneDockerNode },
  { page: "docs/kubernetes/workloads.md", ...oneDockerNode },
  {
    page: "docs/kubernetes/networking.md",
    ...oneDockerNode,
    rules: [
      // A new Service or policy takes a moment to reach the node's firewall.
      { command: /^kubectl exec client /, repeatMs: 20_000 },
      { command: /^kubectl exec client /, prose: /`client` is refused/, status: 1 },
    ],
  },
];
