// The import rules that `npm run check` enforces. ARCHITECTURE.md describes the layers.

/** Top-level folders of src/, highest first. A folder imports only folders after it. */
const layers = [
  "cli",
  "daemon",
  "ui",
  "automation",
  "client",
  "features",
  "node",
  "api",
  "compose",
  "proxy",
  "agent",
  "scheduler",
  "raft",
  "gossip",
  "model",
  "transport",
  "lib",
];

/** These may import any lower layer, so their rows list only modules of the same layer. */
const openLayers = ["cli", "daemon", "automation", "client", "features", "node"];

/**
 * Modules and the modules they may import, besides `lib`. A file belongs to the module with the
 * longest matching path; deeper folders only group files.
 */
const mayImport = {
  lib: [],
  "model/reasons": [],
  transport: [],
  "transport/blobs": ["transport"],
  gossip: ["transport", "model/reasons"],
  raft: ["transport"],
  "model/spec": ["model/reasons"],
  "model/state": ["model/reasons", "model/spec"],
  "compose/schema": ["model/spec"],
  "compose/load": ["model/spec", "compose/schema"],
  "compose/compile": ["model/spec", "compose/schema", "compose/load"],
  "compose/render": ["model/spec", "compose/schema", "compose/load", "compose/compile"],
  compose: ["model/spec", "compose/schema", "compose/load", "compose/compile"],
  scheduler: ["model/reasons", "model/spec", "model/state"],
  "agent/runtime": ["model/reasons", "model/spec"],
  agent: ["model/reasons", "model/spec", "model/state", "agent/runtime"],
  "proxy/discovery": ["model/reasons", "model/spec", "model/state"],
  proxy: ["model/reasons", "model/spec", "model/state", "proxy/discovery"],
  "proxy/controller": [
    "transport",
    "model/spec",
    "model/state",
    "agent/runtime",
    "proxy/discovery",
    "proxy",
  ],
  "api/contract": ["model/reasons", "model/spec", "model/state"],
  "api/client": ["model/reasons", "api/contract"],
  "api/views": ["model/reasons", "model/spec", "model/state", "scheduler", "proxy", "api/contract"],
  "api/server": [
    "transport/blobs",
    "model/reasons",
    "model/spec",
    "model/state",
    "proxy",
    "api/contract",
    "api/client",
    "api/views",
  ],
  node: [],
  "features/events": [],
  "features/prestart": [],
  "features/secrets": [],
  "features/key-rotation": ["features/secrets"],
  "features/pod-inputs": ["features/secrets"],
  "features/pod-api": [],
  "features/certificates": ["features/secrets"],
  "features/images": [],
  "features/policy": ["features/events", "features/images"],
  "features/replication": ["features/events"],
  "features/volumes": ["features/events", "features/replication"],
  "features/backups": ["features/events", "features/replication", "features/volumes"],
  "features/file-sync": ["features/events"],
  "features/takeover": ["features/file-sync"],
  "features/upgrade": ["features/events"],
  "features/shutdown": ["features/upgrade"],
  "features/nodes": ["features/shutdown"],
  "features/capacity": ["features/events", "features/secrets"],
  "features/audit": ["features/events"],
  "features/metrics": [],
  "features/autoscale": ["features/events"],
  "features/firewall": [],
  "features/public-address": ["features/secrets"],
  "features/settings": ["features/secrets"],
  "features/alerts": [],
  "features/exec": [],
  "features/diagnostics": [
    "features/events",
    "features/autoscale",
    "features/exec",
    "features/replication",
    "features/secrets",
  ],
  "features/logs": ["features/events"],
  "features/services": [
    "features/events",
    "features/secrets",
    "features/images",
    "features/file-sync",
    "features/takeover",
    "features/nodes",
    "features/diagnostics",
    "features/backups",
    "features/replication",
  ],
  "features/ingress": [],
  "features/oidc": [],
  "features/offline-queue": ["features/events"],
  "features/notifications": ["features/alerts", "features/secrets"],
  "features/image-updates": ["features/images", "features/notifications"],
  "features/watch": ["features/events", "features/alerts"],
  "features/kubernetes": [
    "features/events",
    "features/secrets",
    "features/images",
    "features/logs",
    "features/services",
  ],
  "client/rollout": [],
  "client/deploy": ["client/rollout"],
  "client/backup": ["client/deploy"],
  "client/restore": ["client/rollout"],
  "automation/local-client": [],
  "automation/data-return": ["automation/local-client"],
  "automation/cluster-backup": [],
  "automation/gitops": ["automation/local-client"],
  "ui/model": ["model/reasons", "api/contract", "api/client"],
  "ui/tui": ["api/contract", "api/client", "ui/model"],
  "ui/dashboard": ["model/reasons", "api/contract", "api/client", "ui/model"],
  "ui/server": ["api/contract", "api/client", "api/server"],
  daemon: [],
  "cli/session": [],
  "cli/output": ["cli/session"],
  "cli/project": ["cli/session", "cli/output"],
  "cli/rollout": ["cli/session", "cli/output"],
  "cli/deploy": ["cli/session"],
  "cli/exec": ["cli/session", "cli/output"],
  "cli/backup": ["cli/session", "cli/output"],
  "cli/upgrade": ["cli/session"],
  "cli/hints": ["cli/session", "cli/project"],
  "cli/commands": [
    "cli/session",
    "cli/output",
    "cli/project",
    "cli/rollout",
    "cli/deploy",
    "cli/exec",
    "cli/backup",
    "cli/upgrade",
    "cli/hints",
  ],
  "cli/install": ["cli/session", "cli/output", "cli/upgrade", "cli/commands"],
  "cli/bootstrap": ["cli/session", "cli/output", "cli/upgrade", "cli/commands", "cli/install"],
  cli: [
    "cli/session",
    "cli/output",
    "cli/project",
    "cli/hints",
    "cli/commands",
    "cli/install",
    "cli/bootstrap",
  ],
};

const modules = Object.keys(mayImport);

// A module may list only modules above it in the table, which rules out cycles between modules.
for (const [index, name] of modules.entries()) {
  const later = mayImport[name].find((other) => !modules.slice(0, index).includes(other));
  if (later !== undefined)
    throw new Error(`${name} may not import ${later}: it is not listed earlier`);
}

/** Matches the files of a module, without those of the modules nested in it. */
function modulePattern(name) {
  const nested = modules.filter((other) => other.startsWith(`${name}/`));
  return `^src/${nested.map((other) => `(?!${other}/)`).join("")}${name}/`;
}

/** Matches the files to which a module's row applies. The layer rules cover all others. */
function scopeOfRow(name) {
  const [layer] = name.split("/");
  return openLayers.includes(layer) ? `^src/${layer}/` : "^src/";
}

/** Files that may do IO. All others get time, randomness, disk and network as arguments. */
const impure = ["/io/", "^src/(cli|client|daemon|node)/", "^src/main\\.mjs$"];

/** Packages that only compute, and so may be used anywhere. */
const purePackages =
  "node_modules/(zod|msgpackr|yaml|preact|ipaddr\\.js|get-east-asian-width|@?kubernetes-models)/";

const rules = [
  ...layers.map((layer, index) => ({
    name: `layer-${layer}`,
    from: { path: `^src/${layer}/` },
    to: { path: "^src/", pathNot: `^src/(${layers.slice(index).join("|")})/` },
  })),
  ...modules.map((name) => ({
    name: `module-${name}`,
    from: { path: modulePattern(name) },
    to: { path: scopeOfRow(name), pathNot: [name, "lib", ...mayImport[name]].map(modulePattern) },
  })),
  {
    name: "unlisted-module",
    from: { path: "^src/.+/", pathNot: modules.map(modulePattern) },
    to: {},
  },
  {
    name: "pure-file-uses-io-package",
    from: { path: "^src/", pathNot: impure },
    to: { dependencyTypes: ["core", "npm", "npm-dev"], pathNot: purePackages },
  },
  {
    name: "pure-file-imports-io",
    from: { path: "^src/", pathNot: impure },
    to: { path: "^src/(.+/io|client)/" },
  },
  ...["raft", "gossip", "scheduler"].map((name) => ({
    name: `${name}-entry-point`,
    from: { path: "^src/", pathNot: `^src/${name}/` },
    to: { path: `^src/${name}/`, pathNot: `^src/${name}/(index\\.ts$|io/)` },
  })),
  {
    // Sentences are parsed only in stored data: old records of the state, and old event journals.
    name: "sentence-parser",
    from: {
      path: "^src/",
      pathNot: [
        "^src/model/reasons/legacy/",
        "^src/model/state/stored-reasons\\.ts$",
        "^src/features/events/event-codec\\.ts$",
      ],
    },
    to: { path: "^src/model/reasons/legacy/" },
  },
  {
    // In a cluster that is being upgraded, only `preview` has the rules that the log will apply.
    name: "current-rules",
    from: {
      path: "^src/",
      pathNot: "^src/model/state/fsm/(rules|apply-entry|apply-as-source)\\.ts$",
    },
    to: { path: "^src/model/state/fsm/(apply|apply-entry)\\.ts$" },
  },
  { name: "no-test-in-src", from: { path: "^src/" }, to: { path: "^(test|sim|scripts)/" } },
  { name: "no-cycle", from: { path: "^(src|sim|test|scripts)/" }, to: { circular: true } },
];

module.exports = {
  forbidden: rules.map((rule) => ({ ...rule, severity: "error" })),
  options: {
    doNotFollow: { path: "node_modules" },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: "tsconfig.json" },
  },
};
