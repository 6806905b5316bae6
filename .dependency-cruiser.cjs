// The architecture, as the one table that CI enforces: folder -> folders it may import.
const mayImport = {
  kernel: [],
  network: ["kernel"],
  raft: ["kernel", "network"],
  gossip: ["kernel", "network"],
  content: ["kernel", "network"],
  images: ["kernel", "content"],
  upgrade: ["kernel", "content"],
  spec: ["kernel"],
  cluster: ["kernel", "spec"],
  secrets: ["kernel", "network", "spec", "cluster"],
  certificates: ["kernel", "spec", "cluster", "secrets"],
  intents: ["kernel", "cluster"],
  scheduler: ["kernel", "spec", "cluster"],
  autoscale: ["kernel", "spec", "cluster"],
  runtime: ["kernel", "images", "spec"],
  figures: ["kernel"],
  deliveries: ["kernel", "content", "spec", "runtime"],
  agent: ["kernel", "spec", "cluster", "runtime", "figures"],
  names: ["kernel", "spec", "cluster"],
  proxy: ["kernel", "spec", "cluster", "names", "figures"],
  events: ["kernel", "spec", "cluster"],
  attention: ["kernel", "spec", "cluster", "scheduler", "certificates"],
  audit: ["kernel", "spec", "cluster", "events"],
  api: [
    "kernel",
    "content",
    "images",
    "spec",
    "cluster",
    "certificates",
    "names",
    "proxy",
    "upgrade",
  ],
  live: ["kernel", "cluster", "attention", "api"],
  views: ["kernel", "api"],
  terminal: ["kernel", "api", "views"],
  page: ["kernel", "api", "views"],
  web: ["kernel", "api"],
  cli: [
    "kernel",
    "network",
    "content",
    "images",
    "spec",
    "cluster",
    "secrets",
    "deliveries",
    "upgrade",
    "api",
    "views",
    "terminal",
    "web",
  ],
  daemon: [
    "kernel",
    "network",
    "raft",
    "gossip",
    "content",
    "images",
    "spec",
    "cluster",
    "secrets",
    "certificates",
    "intents",
    "scheduler",
    "autoscale",
    "runtime",
    "figures",
    "deliveries",
    "agent",
    "names",
    "proxy",
    "events",
    "audit",
    "attention",
    "live",
    "upgrade",
    "api",
    "web",
  ],
};

// Ways into a folder beside its index.ts. A command that starts, asks and ends loads only what it
// needs: the API's own half, and of other folders these files, which import next to nothing.
const leaves =
  "api/quota|api/saved-https|cluster/names|cluster/voter-counts|content/piece|content/portions|network/token|spec/autoscale-spec|spec/balance-spec|spec/build-spec|spec/ingress-spec|spec/limits|spec/login-schema|spec/nearest|spec/network-spec|spec/port-address|spec/registry-login|spec/route-texts|spec/service-name|spec/service-spec|spec/value-spec|spec/values";
// The proxy process is where the adapters of names run: it plugs them in, and carries their calls.
// Secrets are sealed as the cluster key is. An engine and its command describe an image alike.
const doors = `([^/]+/index|images/io/inspection|api/io/accept-console|names/io/(carrier|switchboard)|network/io/seal|api/(console|for-strangers|server)|terminal/text-width|${leaves})\\.ts$`;

// Commands for people that take a daemon's settings and undo its work: they know both sides.
const installing = "^src/daemon/(command\\.ts$|install/)";

const layers = Object.entries(mayImport).map(([folder, allowed]) => ({
  name: `layer-${folder}`,
  severity: "error",
  from: { path: `^src/${folder}/`, pathNot: installing },
  to: { path: "^src/", pathNot: `^src/(${[folder, ...allowed].join("|")})/` },
}));

// Computation only, no IO: these packages may be used anywhere.
const purePackages = "node_modules/(zod|msgpackr|yaml|preact|get-east-asian-width)/";

module.exports = {
  forbidden: [
    ...layers,
    {
      name: "pure-outside-io",
      comment: "Only io/, cli/, daemon/ and main.mjs may touch the outside world.",
      severity: "error",
      from: { path: "^src/", pathNot: "(/io/|^src/(cli|daemon)/|^src/main\\.mjs$)" },
      to: { dependencyTypes: ["core", "npm", "npm-dev"], pathNot: purePackages },
    },
    {
      name: "io-only-from-io-or-daemon",
      comment: "Adapters are plugged in by daemon/ (and by the entry points), nowhere else.",
      severity: "error",
      from: { path: "^src/", pathNot: "(/io/|^src/(daemon|cli)/|^src/main\\.mjs$)" },
      to: { path: "^src/[^/]+/io/" },
    },
    {
      name: "front-door",
      comment: "Another folder is entered by its index.ts.",
      severity: "error",
      from: { path: "^src/([^/]+)/", pathNot: "^src/(daemon|cli)/" },
      to: { path: "^src/[^/]+/", pathNot: `^src/($1/|kernel/io/|${doors})` },
    },
    {
      name: "front-door-composition",
      comment: "The composition root and the command line may also enter io/.",
      severity: "error",
      from: { path: "^src/(daemon|cli)/" },
      to: { path: "^src/[^/]+/", pathNot: `^src/($1/|cli/|[^/]+/io/|${doors})` },
    },
    {
      name: "leaves-are-light",
      comment: "What has a door of its own because it is light stays light.",
      severity: "error",
      from: { path: `^src/(${leaves})\\.ts$` },
      to: {
        pathNot: `^src/kernel/|^src/network/errors\\.ts$|^src/(${leaves})\\.ts$|node_modules/zod/`,
      },
    },
    {
      name: "no-test-in-src",
      severity: "error",
      from: { path: "^src/" },
      to: { path: "^(test|sim)/" },
    },
    {
      name: "no-cycle",
      severity: "error",
      from: { path: "^(src|sim|test)/" },
      to: { circular: true },
    },
  ],
  options: {
    doNotFollow: { path: "node_modules" },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: "tsconfig.json" },
  },
};
