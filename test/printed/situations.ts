import { shop, smallShop, stateless } from "./project.ts";
import * as steps from "./steps.ts";

/** The cluster state that a kind of command needs. */
export type Situation = {
  /** Matches the line without a leading `sudo` or variables. The first match wins. */
  readonly pattern: RegExp;
  /** Applies only to commands printed in matching files. */
  readonly printedIn?: RegExp;
  /** Each is a separate cluster; the default is `services`. `engines` uses real engines. */
  readonly testbed?: "services" | "changes" | "nodes" | "quorum" | "engines";
  /** Overrides the page's manifest. */
  readonly manifest?: string;
  /** The command reads the Compose file in its folder. */
  readonly readsFile?: true;
  /** The file is not deployed beforehand. */
  readonly isFirst?: true;
  /** The command changes the deployment, so the next case redeploys. */
  readonly disturbs?: true;
  readonly before?: readonly steps.Step[];
  /** Cases share their hosts, so these steps must also undo any change to a host. */
  readonly after?: readonly steps.Step[];
  readonly on?: string;
  readonly reply?: string;
  readonly isEndless?: true;
  /** The expected exit code, if not 0. */
  readonly status?: number;
  readonly shows?: RegExp;
};

const nodes = { testbed: "nodes", manifest: stateless } as const;
const quorum = { testbed: "quorum", manifest: stateless } as const;
const login = "skein registry login registry.example.com -u deploy --password-stdin <token.txt";
const backup = "skein backup cluster.json --passphrase-file phrase.txt";
const offSite = [
  "mkdir -p /run/stage/off-site",
  "skein secret set cluster-backup cluster-backup.env",
  "skein backup --to /run/stage/off-site --secret cluster-backup",
];
const scaling =
  "services: {web: {image: web, ports: ['8080:80'], x-autoscale: {min: 1, max: 20, concurrency: 20}}}";
const update = "skein up --no-wait -f compose.yaml -f production.yaml";
const oneShot = "services: {web: {image: example/once:1, restart: 'no'}}";
const built = "services: {web: {build: ./web}}";

const engineSituations: readonly Situation[] = (
  [
    { pattern: /^skein why .*--to db:(?:80|5433)$/, status: 1, shows: /does not reach/ },
    { pattern: /^skein why .*--to /, shows: /reaches/ },
    { pattern: /^skein (?:doctor|exec .* (?:sh|wget|dd|cat|kill|ps)|image)\b/, reply: "exit" },
    {
      pattern: /^skein run (?:--name \S+ )?\S+$/,
      before: [async (_, line) => line.replace("example/web:1", "example/once:1")],
      disturbs: true,
    },
    { pattern: /^skein run --name /, disturbs: true },
    {
      pattern: /^skein once (?!-d )/,
      manifest: oneShot,
      readsFile: true,
      reply: "exit",
    },
    { pattern: /^skein run (?!-d)/, reply: "exit" },
    { pattern: /^skein (?:build|up .*--(?:no-)?build)\b/, manifest: built, readsFile: true },
    {
      pattern: /^skein (?:up|plan)$/,
      printedIn: /how-to\/(?:images|secrets-and-files)/,
      readsFile: true,
      isFirst: true,
    },
    {
      pattern: /^ufw (?:route )?allow /,
      before: ["cp -a /etc/ufw /run/ufw && mount --bind /run/ufw /etc/ufw"],
      after: ["umount /etc/ufw && rm -r /run/ufw"],
    },
    { pattern: /^htpasswd -nB \w+$/ },
    { pattern: /^docker (?:ps|builder prune)\b/ },
    {
      pattern: /^docker image prune\b/,
      before: [
        "docker save -o /run/images.tar $(docker images --format '{{.Repository}}:{{.Tag}}' | grep -v '<none>')",
      ],
      after: ["docker load -i /run/images.tar"],
    },
    {
      pattern: /^docker unpause /,
      before: ["docker run -d --name web example/web:1", "docker pause web"],
      after: ["docker rm -f web"],
    },
  ] satisfies Situation[]
).map((each) => ({ ...each, testbed: "engines" }));

const quorumSituations: readonly Situation[] = [
  { pattern: /^skein queue cancel /, ...quorum, before: [steps.loseQuorum, steps.queueChange] },
  {
    pattern: /^skein queue apply /,
    ...quorum,
    before: [steps.loseQuorum, steps.queueChange, steps.commitConflictingChange],
  },
  {
    pattern: /^skein scale /,
    printedIn: /high-availability/,
    ...quorum,
    before: [steps.loseQuorum],
    status: 5,
  },
  {
    pattern: /^skein recover\b/,
    ...quorum,
    before: [steps.loseQuorum],
    reply: "recover",
    shows: /has a quorum again/,
  },
];

const nodeSituations: readonly Situation[] = [
  { pattern: /^skein daemon\b/, on: "n7", before: [steps.withToken], after: [steps.dropSpare] },
  { pattern: /^skein proxy --stop /, before: [steps.startSpare], after: [steps.dropSpare] },
  { pattern: /^skein backup --/, before: offSite, after: ["skein backup --off"] },
  {
    pattern: /^skein restore --from /,
    on: "n7",
    before: [...offSite, "skein backup --off", steps.startSpare],
    after: [steps.dropSpare],
  },
  {
    pattern: /^skein restore /,
    on: "n7",
    before: [backup, steps.startSpare],
    after: [steps.dropSpare],
  },
  {
    pattern: /^skein backup - \| ssh n7 skein /,
    before: [steps.startSpare],
    after: [steps.dropSpare],
  },
  { pattern: /^skein node (?:drain|cordon) /, after: [steps.node("resume")] },
  { pattern: /^skein node (?:resume|uncordon) /, before: [steps.node("drain")] },
  { pattern: /^skein node rm --force /, after: [steps.rejoin] },
  {
    pattern: /^skein node rm /,
    printedIn: /^src/,
    before: [steps.node("drain"), steps.loseNode],
    after: [steps.rejoin],
  },
  { pattern: /^skein node rm /, before: [steps.node("drain")], after: [steps.rejoin] },
  { pattern: /^skein node label .*-$/, before: ["skein node label n2 disk=ssd"] },
  { pattern: /^skein (?:node label|voters)\b/ },
  { pattern: /^skein ctx add /, before: [steps.withClientToken], after: [steps.dropContexts] },
  {
    pattern: /^skein (?:ctx|--context) /,
    before: [steps.withClientToken, "skein ctx add prod 10.0.0.1 --token-file prod.token"],
    after: [steps.dropContexts],
  },
  {
    pattern:
      /^skein (?:cluster-name|whoami|kubeconfig|audit|token trust ls)\b|^chmod 600 (?:key\.pem|cluster-backup\.env)$/,
  },
  { pattern: /^skein token revoke /, before: [steps.withToken] },
  { pattern: /^skein firewall enable\b/, after: ["skein firewall disable"] },
  {
    pattern: /^(?:skein firewall (?:confirm|disable)|nft delete table)\b/,
    before: ["skein firewall enable"],
    after: ["skein firewall disable"],
  },
  {
    pattern: /^nft insert rule inet filter input /,
    before: ["nft 'add table inet filter; add chain inet filter input'"],
  },
  {
    pattern: /^ip (?:address add .* dev eth0|link set dev eth0 mtu \d+)$/,
    before: ["ip link add eth0 type veth"],
    after: ["ip link del eth0"],
  },
  { pattern: /^(?:sh -c ')?ip route /, before: ["ip route flush table local 198.18.0.0/15"] },
  { pattern: /^(?:iptables -I|sysctl -w net\.ipv4|ch(?:own|mod) \S+ data$)/ },
].map((each) => ({ ...each, ...nodes }));

const serviceSituations: readonly Situation[] = [
  {
    pattern: /^skein config-file (?:inspect|rm) /,
    before: ["skein config-file set tls site.conf"],
  },
  {
    pattern: /^skein (?:secret|config-file) (?:create|set) \w+$/,
    before: [steps.pipeFrom("key.pem")],
    after: [steps.dropFresh],
  },
  { pattern: /^skein (?:secret|config-file) create /, after: [steps.dropFresh] },
  { pattern: /^skein registry logout$/, before: [login.replace(" registry.example.com", "")] },
  {
    pattern: /^skein logs --access -f /,
    before: ["curl -H Host:shop.localhost 10.0.0.1"],
    isEndless: true,
    shows: /"route"/,
  },
  { pattern: /^skein (?:logs|events) (?:.* )?(?:-f|--follow)\b/, isEndless: true },
  { pattern: /^skein (?:--here )?top\b/, shows: /CPU|REQ|cpuMillis/ },
  { pattern: /^skein prometheus /, shows: /skein-token/ },
  {
    pattern: /^skein why .*--at /,
    before: [steps.aDayLater],
    shows: /at [\d -]*14:05:00 .*Placed/s,
  },
  {
    pattern:
      /^skein (?:help|completion|version|--version|--help|status|ls|ps|top|inspect|describe|logs|events|why|history|exec|export|ca|backup)\b/,
  },
  { pattern: /^skein debug log-level\b/, after: ["skein debug log-level usual"] },
  { pattern: /^skein debug bundle\b/, before: ["rm -f ../*/*debug*.tar.gz"], shows: /wrote / },
  { pattern: /^skein \S+ (?:ls|inspect|status|runs|history)\b/ },
  {
    pattern:
      /^(?:token=\$\()?skein (?:token create|(?:secret|config-file) set|certificate renew)\b/,
  },
  {
    pattern: /^skein registry login .*--password-stdin$/,
    before: [steps.pipeFrom("token.txt")],
  },
  { pattern: /^skein registry login\b/, before: ["cp -r .docker ~"], after: ["rm -r ~/.docker"] },
  { pattern: /^skein secret rm /, after: ["skein secret set tls key.pem"] },
  { pattern: /^skein registry logout /, before: [login, `${login} -n shop`] },
  { pattern: /^skein plan --load web/, manifest: scaling, readsFile: true },
  { pattern: /^skein (?:config|lint|convert)(?: |$)/, readsFile: true, isFirst: true },
  // The testbed cannot reach a registry.
  { pattern: /^skein pull(?: |$)/, readsFile: true, status: 1, shows: /could be looked up/ },
  { pattern: /^skein (?:plan|up .*--dry-run)(?: |$)/, readsFile: true },
  { pattern: /^skein policy set baseline /, after: ["skein policy rm baseline"] },
  { pattern: /^skein policy set signed /, after: ["skein policy rm signed"] },
  { pattern: /^skein policy set scan /, after: ["skein policy rm scan"] },
  { pattern: /^skein policy set strict /, after: ["skein policy rm strict"] },
  { pattern: /^skein policy rm strict$/, before: ["skein policy set strict --deny-privileged"] },
  { pattern: /^skein route class (?:ls|set)\b/ },
  { pattern: /^skein policy (?:ls|check)\b/ },
  {
    pattern: /^skein node address show$/,
    before: ["skein node address set --hook true"],
    after: ["skein node address rm"],
  },
  { pattern: /^skein node address rm$/, before: ["skein node address set --hook true"] },
  {
    pattern: /^skein node settings set (?!--help)/,
    after: [
      "skein node settings set --trusted-proxy= --proxy-protocol= --dns-hook= --dns-hook-zone=",
    ],
  },
  { pattern: /^skein node settings show$/ },
  { pattern: /^skein node hook set (?!--help)/, after: ["skein node hook rm"] },
  {
    pattern: /^skein node hook show$/,
    before: ["skein node hook set true"],
    after: ["skein node hook rm"],
  },
  { pattern: /^skein node hook rm$/, before: ["skein node hook set true"] },
  { pattern: /^skein rebalance\b/ },
  { pattern: /^skein owner (?:ls|set|reserve)\b/ },
  { pattern: /^skein owner release /, before: ["skein owner set host old.example.com shop"] },
  { pattern: /^skein ns quota /, after: ["skein ns quota shop --none"] },
  { pattern: /^skein (?:ns|token) limits\b/ },
  {
    pattern: /^curl --cacert /,
    manifest: shop,
    before: ["skein ca --pem | tee skein-ca.crt >../elsewhere/skein-ca.crt"],
    shows: /hello/,
  },
  {
    pattern: /^curl (?:http:\/\/)?(?:localhost|n1|10\.0\.0\.\d)\b/,
    readsFile: true,
    shows: /hello/,
  },
  { pattern: /^skein (?:job run|cron trigger) / },
  { pattern: /^skein cron suspend /, after: ["skein cron resume shop/backup"] },
  { pattern: /^skein cron resume /, before: ["skein cron suspend shop/backup"] },
];

const volume = { manifest: smallShop, before: [steps.placeVolume] };

const changeSituations: readonly Situation[] = (
  [
    {
      pattern: /^skein volume export .* --node /,
      ...volume,
      before: [steps.placeVolume, "rm -f ../*/shop_data.tgz ../*/data.tgz"],
      after: ["tar -cz data | tee data.tgz >../elsewhere/data.tgz"],
    },
    {
      pattern: /^skein volume import \S+ shop_data\.tgz /,
      ...volume,
      before: [steps.placeVolume, "tar -cz data | tee shop_data.tgz >../elsewhere/shop_data.tgz"],
    },
    {
      pattern: /^skein volume export /,
      ...volume,
      before: ["rm -f ../*/data.tgz"],
      after: ["tar -cz data | tee data.tgz >../elsewhere/data.tgz"],
    },
    { pattern: /^skein volume (?:import .*--replace|prune)\b/, manifest: smallShop },
    {
      pattern: /^skein volume import \S+ - /,
      manifest: smallShop,
      isFirst: true,
      before: [steps.dropVolume, "tar -cz data >data.tgz", steps.pipeFrom("data.tgz")],
    },
    {
      pattern: /^skein volume import /,
      manifest: smallShop,
      isFirst: true,
      before: [steps.dropVolume],
    },
    { pattern: /^skein volume copy /, ...volume, after: ["skein volume rm shop_data --node n2"] },
    {
      pattern: /^skein volume rm /,
      ...volume,
      before: [steps.placeVolume, "skein rm shop/db"],
      disturbs: true,
    },
    { pattern: /^skein start\b/, before: ["skein stop shop/web"] },
    { pattern: /^skein restart\b/ },
    {
      pattern: /^skein rollback (?:shop\/web )?--to /,
      isFirst: true,
      before: ["skein up --no-wait", steps.settle, update, steps.settle],
    },
    {
      pattern: /^skein rollback /,
      before: [update, steps.settle],
    },
    { pattern: /^skein rollout pause /, before: ["skein restart -d shop/web"], disturbs: true },
    {
      pattern: /^skein rollout resume /,
      before: ["skein restart -d shop/web", "skein rollout pause shop/web"],
    },
    { pattern: /^skein (?:scale|stop|rm|ns rm|run|promote)\b/, disturbs: true },
    { pattern: /^skein once -d /, manifest: smallShop, readsFile: true, disturbs: true },
    { pattern: /^skein down\b/, readsFile: true, disturbs: true },
    // There is no registry for the base image of the page's build.
    { pattern: /^skein up$/, printedIn: /how-to\/images/, manifest: smallShop, readsFile: true },
    { pattern: /^skein up --pull /, manifest: smallShop, readsFile: true },
    { pattern: /^skein up\b/, readsFile: true, isFirst: true },
  ] satisfies Situation[]
).map((each) => ({ ...each, testbed: "changes" }));

/** Only commands that match one of these are run, because the testbeds share this host's files. */
export const situations: readonly Situation[] = [
  { pattern: /^skein [a-z -]*--help$/ },
  { pattern: /^skein /, printedIn: /^planted-typo/, manifest: shop },
  // The in-memory engines have no pools for the page's copies.
  { pattern: /^skein volume inspect /, printedIn: /replicate-volumes/, manifest: shop },
  ...engineSituations,
  ...quorumSituations,
  ...nodeSituations,
  ...serviceSituations,
  ...changeSituations,
];
