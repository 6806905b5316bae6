import { type Command, Option } from "commander";
import { clientAction } from "../command-action.ts";
import { collect, yesFlag } from "./arguments.ts";

const load = () => import("../commands/cluster/policy.ts");

/** Declares `skein policy`. */
export function addPolicyCommands(program: Command): void {
  const policy = program
    .command("policy")
    .description("manage the rules for what may run")
    .exitOverride();
  clientAction(
    policy
      .command("set")
      .description("create or replace a policy of the cluster; with -n of a namespace")
      .argument("<POLICY>")
      .addOption(
        new Option("--mode <MODE>", "what a violation does; by default enforce").choices([
          "enforce",
          "warn",
        ]),
      )
      .option("--exempt <NAMESPACE>", "leave out this namespace; repeatable", collect)
      .option(
        "--registry <PREFIX>",
        "allow only these images, as ghcr.io/acme, or local for builds; repeatable",
        collect,
      )
      .option("--deny-privileged", "refuse privileges, devices and host namespaces")
      .option("--deny-host-mounts", "refuse mounts of the host's files")
      .option("--require-non-root", "require a numeric user other than 0")
      .option("--require-limits <LIST>", "require these limits: cpu, memory or cpu,memory", collect)
      .option("--cosign-key <FILE>", "require a signature by this public key; repeatable", collect)
      .option("--cosign-identity <SUBJECT>", "or by this keyless signer; repeatable", collect)
      .option("--cosign-issuer <URL>", "the OIDC issuer of those signers")
      .option("--signed-images <PREFIX>", "only these images need a signature; repeatable", collect)
      .option("--scanner <HOOK>", "a command or URL that must accept each image")
      .option("--scanner-token-file <FILE>", "a file with the bearer token for that URL")
      .option("--scanner-timeout <DURATION>", "the time limit of one scan")
      .option("--scanner-reads-spec", "cache verdicts by digest and spec")
      .option("--rescan <DURATION>", "how often running images are checked again")
      .option("--dry-run", "only list the services that would violate it")
      .option(...yesFlag),
    async (session, [name], options) => (await load()).setPolicy(session, String(name), options),
  );
  clientAction(
    policy.command("ls").description("list policies; with -n those that apply there"),
    async (session) => (await load()).listPolicies(session),
  );
  clientAction(
    policy.command("check").description("list deployed services that violate a policy"),
    async (session) => (await load()).checkPolicies(session),
  );
  clientAction(
    policy.command("rm").description("remove a policy").argument("<POLICY>"),
    async (session, [name]) => (await load()).removePolicy(session, String(name)),
  );
}
