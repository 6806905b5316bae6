import { shop, smallShop, stateless } from "./project.ts";
import * as steps from "./steps.ts";

/** The cluster state that a kind of command needs. */
export type Situation = {
  /** Matches the line without a leading `sudo` or variables. The first match wins. */
  readonly fits: RegExp;
  /** Applies only to commands printed in matching files. */
  readonly printedIn?: RegExp;
  /** Each is a separate cluster; the default is `services`. `engines` uses real engines. */
  readonly stage?: "services" | "changes" | "nodes" | "quorum" | "engines";
  /** Overrides the page's manifest. */
  readonly manifest?: string;
  /** The command reads the Compose file in its folder. */
  readonly readsFile?: true;
  /** The file is not deployed beforehand. */
  readonly isFirst?: true;
  /** The command changes the deployment, so the next case redeploys. */
  readonly disturbs?: true;
  readonly before?: readonly steps.Step[];
  readonly after?: readonly steps.Step[];
  readonly on?: string;
  readonly answer?: string;
  readonly isEndless?: true;
  /** The expected exit code, if not 0. */
  readonly status?: number;
  readonly shows?: RegExp;
};

const nodes = { stage: "nodes", manifest: stateless } as const;
const quorum = { stage: "quorum", manifest: stateless } as const;
const login = "skein registry login registry.example.com -u deploy --password-stdin <token.txt";
const backup = "skein backup cluster.json --passphrase-file phrase.txt";
const scaling =
  "services: {web: {image: web, ports: ['8080:80'], x-autoscale: {min: 1, max: 20, concurrency: 20}}}";
const update = "skein up -d -f compose.yaml -f production.yaml";
const oneShot = "services: {web: {image: example/once:1, restart: 'no'}}";
const built = "services: {web: {build: ./web}}";

const ofEngines: readonly Situation[] = (
  [
    { fits: /^skein why .*--to db:(?:80|5433)$/, status: 1, shows: /does not reach/ },
    { fits: /^skein why .*--to /, shows: /reaches/ },
    { fits: /^skein (?:doctor|exec .* (?:sh|wget|dd|cat|kill|ps)|image)\b/, answer: "exit" },
    {
      fits: /^skein run (?:--name \S+ )?\S+$/,
      before: [async (_, line) => line.replace("example/web:1", "example/once:1")],
      disturbs: true,
    },
    { fits: /^skein run --name /, disturbs: true },
    {
      fits: /^skein once (?!-d )/,
      manifest: oneShot,
      readsFile: true,
      answer: "exit",
    },
    { fits: /^skein run (?!-d)/, answer: "exit" },
    { fits: /^skein (?:build|up .*--(?:no-)?build)\b/, manifest: built, readsFile: true },
    {
      fits: /^skein (?:up|plan)$/,
      printedIn: /build-images|local-files/,
      readsFile: true,
      isFirst: true,
    },
    {
      fits: /^skein backup - \| gpg /,
      before: ["gpg --batch --passphrase '' --quick-gen-key ops future-default"],
    },
    { fits: /^ufw allow /, before: ["cp -a /etc/ufw /run/ufw && mount --bind /run/ufw /etc/ufw"] },
    { fits: /^htpasswd -nB \w+$/ },
    { fits: /^docker (?:ps|(?:image|builder) prune)\b/ },
    {
      fits: /^docker unpause /,
      before: ["docker run -d --name paused example/web:1", "docker pause paused"],
    },
  ] satisfies Situation[]
).map((each) => ({ ...each, stage: "engines" }));

const ofQuorum: readonly Situation[] = [
  { fits: /^skein queue cancel /, ...quorum, before: [steps.loseQuorum, steps.queueChange] },
  {
    fits: /^skein queue apply /,
    ...quorum,
    before: [steps.loseQuorum, steps.queueChange, steps.overtakeChange],
  },
  {
    fits: /^skein scale /,
    printedIn: /without-a-quorum/,
    ...quorum,
    before: [steps.loseQuorum],
    status: 5,
  },
  {
    fits: /^skein recover\b/,
    ...quorum,
    before: [steps.loseQuorum],
    answer: "recover",
    shows: /has a quorum again/,
  },
];

const ofNodes: readonly Situation[] = [
  { fits: /^skein daemon\b/, on: "n7", before: [steps.withToken], after: [steps.dropSpare] },
  { fits: /^skein proxy --stop /, before: [steps.startSpare], after: [steps.dropSpare] },
  {
    fits: /^skein restore /,
    on: "n7",
    before: [backup, steps.startSpare],
    after: [steps.dropSpare],
  },
  {
    fits: /^skein backup - \| ssh n7 skein /,
    before: [steps.startSpare],
    after: [steps.dropSpare],
  },
  { fits: /^skein node drain /, after: [steps.node("resume")] },
  { fits: /^skein node resume /, before: [steps.node("drain")] },
  { fits: /^skein node rm --force /, after: [steps.rejoin] },
  {
    fits: /^skein node rm /,
    printedIn: /^src/,
    before: [steps.node("drain"), steps.loseNode],
    after: [steps.rejoin],
  },
  { fits: /^skein node rm /, before: [steps.node("drain")], after: [steps.rejoin] },
  { fits: /^skein node label .*-$/, before: ["skein node label n2 disk=ssd"] },
  { fits: /^skein (?:node label|voters)\b/ },
  { fits: /^skein ctx add /, before: [steps.withClientToken], after: [steps.dropContexts] },
  {
    fits: /^skein (?:ctx|--context) /,
    before: [steps.withClientToken, "skein ctx add prod 10.0.0.1 --token-file prod.token"],
    after: [steps.dropContexts],
  },
  { fits: /^skein (?:cluster-name|whoami|audit)\b|^chmod 600 key\.pem$/ },
  { fits: /^skein token revoke /, before: [steps.withToken] },
  { fits: /^skein firewall enable\b/, after: ["skein firewall disable"] },
  {
    fits: /^(?:skein firewall (?:confirm|disable)|nft delete table)\b/,
    before: ["skein firewall enable"],
    after: ["skein firewall disable"],
  },
  {
    fits: /^nft insert rule inet filter input /,
    before: ["nft 'add table inet filter; add chain inet filter input'"],
  },
  {
    fits: /^ip address add .* dev eth0$/,
    before: ["ip link add eth0 type veth"],
    after: ["ip link del eth0"],
  },
  { fits: /^(?:sh -c ')?ip route /, before: ["ip route flush table local 198.18.0.0/15"] },
  { fits: /^(?:iptables -I|sysctl -w net\.ipv4|ch(?:own|mod) \S+ data$)/ },
].map((each) => ({ ...each, ...nodes }));

const ofServices: readonly Situation[] = [
  { fits: /^skein config-file (?:inspect|rm) /, before: ["skein config-file set tls site.conf"] },
  {
    fits: /^skein (?:secret|config-file) (?:create|set) \w+$/,
    before: [steps.piping("key.pem")],
    after: [steps.dropFresh],
  },
  { fits: /^skein (?:secret|config-file) create /, after: [steps.dropFresh] },
  { fits: /^skein registry logout$/, before: [login.replace(" registry.example.com", "")] },
  { fits: /^skein (?:logs|events) (?:.* )?(?:-f|--follow)\b/, isEndless: true },
  { fits: /^skein (?:--here )?top\b/, shows: /CPU|REQ|cpuMillis/ },
  { fits: /^skein prometheus /, shows: /skein-token/ },
  { fits: /^skein why .*--at /, before: [steps.aDayLater], shows: /at [\d -]*14:05:00 .*Placed/s },
  {
    fits: /^skein (?:help|completion|version|--version|--help|status|ls|ps|top|inspect|describe|logs|events|why|history|exec|export|ca|backup)\b/,
  },
  { fits: /^skein debug log-level\b/, after: ["skein debug log-level usual"] },
  { fits: /^skein debug bundle\b/, before: ["rm -f ../*/*debug*.tar.gz"], shows: /wrote / },
  { fits: /^skein \S+ (?:ls|inspect|status|runs|history)\b/ },
  { fits: /^(?:token=\$\()?skein (?:token create|(?:secret|config-file) set|certificate renew)\b/ },
  {
    fits: /^skein registry login .*--password-stdin$/,
    before: [steps.piping("token.txt")],
  },
  { fits: /^skein registry login\b/, before: ["cp -r .docker ~"], after: ["rm -r ~/.docker"] },
  { fits: /^skein secret rm /, after: ["skein secret set tls key.pem"] },
  { fits: /^skein registry logout /, before: [login, `${login} -n shop`] },
  { fits: /^skein plan --load web/, manifest: scaling, readsFile: true },
  { fits: /^skein (?:config|lint|convert)(?: |$)/, readsFile: true, isFirst: true },
  // The testbed cannot reach a registry.
  { fits: /^skein pull(?: |$)/, readsFile: true, status: 1, shows: /could be looked up/ },
  { fits: /^skein (?:plan|up .*--dry-run)(?: |$)/, readsFile: true },
  { fits: /^skein owner (?:ls|set)\b/ },
  { fits: /^skein owner release /, before: ["skein owner set host old.example.com shop"] },
  { fits: /^skein ns quota /, after: ["skein ns quota shop --none"] },
  {
    fits: /^curl --cacert /,
    manifest: shop,
    before: ["skein ca --pem | tee skein-ca.crt >../elsewhere/skein-ca.crt"],
    shows: /hello/,
  },
  { fits: /^curl (?:http:\/\/)?(?:localhost|10\.0\.0\.\d)\b/, readsFile: true, shows: /hello/ },
  { fits: /^skein (?:job run|cron trigger) / },
  { fits: /^skein cron suspend /, after: ["skein cron resume shop/backup"] },
  { fits: /^skein cron resume /, before: ["skein cron suspend shop/backup"] },
];

const volume = { manifest: smallShop, before: [steps.placeVolume] };

const ofChanges: readonly Situation[] = (
  [
    {
      fits: /^skein volume export .* --node /,
      ...volume,
      before: [steps.placeVolume, "rm -f ../*/shop_data.tgz ../*/data.tgz"],
      after: ["tar -cz data | tee data.tgz >../elsewhere/data.tgz"],
    },
    {
      fits: /^skein volume import \S+ shop_data\.tgz /,
      ...volume,
      before: [steps.placeVolume, "tar -cz data | tee shop_data.tgz >../elsewhere/shop_data.tgz"],
    },
    {
      fits: /^skein volume export /,
      ...volume,
      before: ["rm -f ../*/data.tgz"],
      after: ["tar -cz data | tee data.tgz >../elsewhere/data.tgz"],
    },
    { fits: /^skein volume (?:import .*--replace|prune)\b/, manifest: smallShop },
    {
      fits: /^skein volume import /,
      manifest: smallShop,
      isFirst: true,
      before: [steps.dropVolume],
    },
    { fits: /^skein volume copy /, ...volume, after: ["skein volume rm shop_data --node n2"] },
    {
      fits: /^skein volume rm /,
      ...volume,
      before: [steps.placeVolume, "skein rm shop/db"],
      disturbs: true,
    },
    { fits: /^skein start\b/, before: ["skein stop shop/web"] },
    { fits: /^skein restart\b/ },
    {
      fits: /^skein rollback (?:shop\/web )?--to /,
      isFirst: true,
      before: ["skein up -d", steps.settle, update, steps.settle],
    },
    {
      fits: /^skein rollback /,
      before: [update, steps.settle],
    },
    { fits: /^skein rollout pause /, before: ["skein restart -d shop/web"], disturbs: true },
    {
      fits: /^skein rollout resume /,
      before: ["skein restart -d shop/web", "skein rollout pause shop/web"],
    },
    { fits: /^skein (?:scale|stop|rm|ns rm|run|promote)\b/, disturbs: true },
    { fits: /^skein once -d /, manifest: smallShop, readsFile: true, disturbs: true },
    { fits: /^skein down\b/, readsFile: true, disturbs: true },
    // There is no registry for the base image of the page's build.
    { fits: /^skein up --pull /, manifest: smallShop, readsFile: true },
    { fits: /^skein up\b/, readsFile: true, isFirst: true },
  ] satisfies Situation[]
).map((each) => ({ ...each, stage: "changes" }));

/** Only commands that match one of these are run, because the testbeds share this host's files. */
export const situations: readonly Situation[] = [
  { fits: /^skein [a-z -]*--help$/ },
  { fits: /^skein /, printedIn: /^planted-typo/, manifest: shop },
  ...ofEngines,
  ...ofQuorum,
  ...ofNodes,
  ...ofServices,
  ...ofChanges,
];
