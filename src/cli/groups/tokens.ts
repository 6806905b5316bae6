import { type Command, Option } from "commander";
import { clientAction, clusterWideAction } from "../command-action.ts";
import { collect, stringList, timeForms, yesFlag } from "./arguments.ts";

const load = {
  audit: () => import("../commands/observe/audit.ts"),
  kubeconfig: () => import("../commands/cluster/kubeconfig.ts"),
  limits: () => import("../commands/cluster/limits.ts"),
  token: () => import("../commands/cluster/token.ts"),
  trust: () => import("../commands/cluster/trust.ts"),
};

const namespacePrefixFlag = [
  "--namespace-prefix <PREFIX>",
  "for all namespaces that start with this, such as pr-; repeatable",
  collect,
] as const;

/** Collects every -n. Other commands use only the last one. */
function collectNamespaces(...commands: readonly Command[]): readonly string[] {
  const namespaces: string[] = [];
  for (const command of commands)
    for (const flag of ["namespace", "project-name"])
      command.on(`option:${flag}`, (name: string) => namespaces.push(name));
  return namespaces;
}

function addKubeconfigCommand(program: Command): void {
  const command = program.command("kubeconfig");
  const namespaces = collectNamespaces(program, command);
  clientAction(
    command
      .description("print a configuration for kubectl, Helm and k9s")
      .addHelpText(
        "after",
        "\nAn admin gets a new token, which each -n limits to a namespace.\nAnyone else gets a file for the token that they already have.\nAfter a sign-in, the file renews its token through this CLI.",
      )
      .option("--role <ROLE>", "viewer, deploy or admin (default: admin, or deploy with -n)")
      .option("--name <NAME>", "the holder, shown in the token list and the audit log")
      .option("--ttl <DURATION>", "how long it is valid (default: 30d)")
      .option("-A, --all-namespaces", "for all namespaces, ignoring SKEIN_NAMESPACE")
      .addOption(new Option("--credential <NODE>", "run by kubectl").hideHelp()),
    async (session, _, options) =>
      options.credential === undefined
        ? (await load.kubeconfig()).printKubeconfig(session, { ...options, namespaces })
        : (await load.kubeconfig()).printCredential(session, options.credential),
  );
}

function addTrustCommands(program: Command, token: Command): void {
  const trust = token
    .command("trust")
    .description("give short-lived tokens to people and CI jobs, by OpenID Connect");
  const set = trust.command("set");
  const namespaces = collectNamespaces(program, set);
  clientAction(
    set
      .description("create or replace a trust rule; a change ends its tokens")
      .addHelpText("after", "\nEach -n adds a namespace to the scope of a viewer or deploy rule.")
      .argument("<NAME>")
      .requiredOption("--issuer <URL>", "the provider, as in the claim iss of its ID tokens")
      .option("--client-id <ID>", "the client through which people sign in; not for CI jobs")
      .option("--client-secret <SECRET>", "only for Google, where it is not confidential")
      .option("--claim <NAME=VALUE>", "a claim that the ID token must have; repeatable", collect)
      .requiredOption("--role <ROLE>", "viewer, deploy or admin")
      .option(...namespacePrefixFlag)
      .option("-A, --all-namespaces", "for all namespaces, ignoring SKEIN_NAMESPACE")
      .option("--ttl <DURATION>", "how long each token is valid (default: 1h)")
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load.trust()).setTrustRule(session, String(name), { ...options, namespaces }),
  );
  clientAction(
    trust.command("ls").description("list the trust rules, and the cluster's fingerprint"),
    async (session) => (await load.trust()).listTrustRules(session),
  );
  clusterWideAction(
    trust.command("rm").description("remove a trust rule, and end its tokens").argument("<NAME>"),
    async (session, [name]) => (await load.trust()).removeTrustRule(session, String(name)),
  );
}

/** Declares `skein token`, `kubeconfig`, `whoami` and `audit`. */
export function addTokenCommands(program: Command): void {
  const token = program
    .command("token")
    .description("manage join tokens and API tokens")
    .exitOverride();
  const create = token.command("create");
  const namespaces = collectNamespaces(program, create);
  clientAction(
    create
      .addHelpText(
        "after",
        "\nEach -n adds a namespace to the scope of a viewer or deploy token.\nWithout -n or a prefix, the scope is the namespace of SKEIN_NAMESPACE or the context, else all.",
      )
      .description("create a join token or an API token")
      .option(
        "--role <ROLE>",
        "node joins the cluster; viewer, deploy and admin use the API",
        "node",
      )
      .option("--name <NAME>", "the holder, shown in the token list and the audit log")
      .option(...namespacePrefixFlag)
      .option("-A, --all-namespaces", "for all namespaces, ignoring SKEIN_NAMESPACE")
      .option("--ttl <DURATION>", "how long it is valid", "24h")
      .option("--uses <N>", "how many nodes may join with it, or any (default: 1 on a terminal)"),
    async (session, _, options) =>
      (await load.token()).createToken(session, { ...options, namespaces }),
  );
  clusterWideAction(
    token
      .command("limits")
      .description("show or change the limits of each token on each node")
      .option("--rate <N>", "requests per second")
      .option("--streams <N>", "open watches, log streams and exec sessions"),
    async (session, _, options) => (await load.limits()).showOrSetTokenLimits(session, options),
  );
  clientAction(
    token.command("ls").description("list the tokens, not their secrets"),
    async (session) => (await load.token()).listTokens(session),
  );
  clientAction(
    token
      .command("revoke")
      .description("revoke tokens immediately; nodes that joined with them stay")
      .argument("<ID...>"),
    async (session, [ids]) => (await load.token()).revokeTokens(session, stringList(ids)),
  );
  addTrustCommands(program, token);
  addKubeconfigCommand(program);
  clientAction(
    program.command("whoami").description("show your token's role and namespaces"),
    async (session) => (await load.token()).whoami(session),
  );
  clientAction(
    program
      .command("audit")
      .description("show the audit log: who changed what, when and from where")
      .argument("[OBJECT...]", "web, shop/web, node/n1, secret/shop_db")
      .option("--since <TIME>", `not older than this: ${timeForms}`)
      .option("--until <TIME>", `not newer than this: ${timeForms}`)
      .option("--by <WHO>", "a token's name or id, a client's address, source or local", collect)
      .option("--action <ACTION>", "only this action, such as up, scale or exec", collect)
      .option("--tail <N>", "only the newest N; default: 1000")
      .option("-A, --all-namespaces", "include all namespaces, ignoring SKEIN_NAMESPACE"),
    async (session, [objects], options) =>
      (await load.audit()).audit(session, stringList(objects), options),
  );
}
