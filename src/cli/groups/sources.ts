import { type Command, Option } from "commander";
import { clientAction, clusterWideAction } from "../command-action.ts";
import { collect, optionalString } from "./arguments.ts";

const load = {
  ageKey: () => import("../commands/sources/rotate-age-key.ts"),
  configure: () => import("../commands/sources/configure.ts"),
  control: () => import("../commands/sources/control.ts"),
  inspect: () => import("../commands/sources/inspect.ts"),
};

/** Declares `skein source`. */
export function addSourceCommands(program: Command): void {
  const source = program
    .command("source")
    .description("deploy from Git repositories (GitOps)")
    .exitOverride();
  const declare = (name: string, description: string) =>
    source.command(name).description(description).argument("<NAME>");
  clientAction(
    addSettingFlags(declare("add", "deploy a repository to the namespace of that name, or of -n"))
      .argument("<URL>", "https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH")
      .option("--replace", "replace a source that follows another repository or path"),
    async (session, [name, url], options) =>
      (await load.configure()).addSource(session, String(name), String(url), options),
  );
  clientAction(
    addSettingFlags(declare("set", "change some settings of a source, and keep the others")),
    async (session, [name], options) =>
      (await load.configure()).setSource(session, String(name), options),
  );
  clientAction(
    source.command("ls").description("list the sources and their commits"),
    async (session) => (await load.inspect()).listSources(session),
  );
  clientAction(
    declare("status", "show the commit, errors, drift and history"),
    async (session, [name]) => (await load.inspect()).showSource(session, String(name)),
  );
  clientAction(
    declare("diff", "show what a sync would change").option(
      "--exit-code",
      "exit with 10 if there are changes",
    ),
    async (session, [name], options) =>
      (await load.inspect()).diffSource(session, String(name), options),
  );
  clientAction(
    addWaitFlags(declare("sync", "sync now, correct drift, and retry what was rolled back")),
    async (session, [name], options) =>
      (await load.control()).syncSource(session, String(name), options),
  );
  clientAction(
    declare("suspend", "stop syncing; the services keep running"),
    async (session, [name]) => (await load.control()).setSuspended(session, String(name), true),
  );
  clientAction(declare("resume", "continue syncing"), async (session, [name]) =>
    (await load.control()).setSuspended(session, String(name), false),
  );
  clientAction(
    declare("rm", "remove a source; the services keep running"),
    async (session, [name]) => (await load.control()).removeSource(session, String(name)),
  );
  clientAction(
    source
      .command("key")
      .description("print the public age key for SOPS files")
      .argument("[NAMESPACE]", "print the key whose files only this namespace can decrypt"),
    async (session, [name]) => (await load.inspect()).showAgeKey(session, optionalString(name)),
  );
  clusterWideAction(
    source
      .command("rotate-age-key")
      .description("replace the age key; the old one decrypts until you retire it")
      .option("--retire", "delete the old keys instead, if no source needs them")
      .option("--force", "with --retire, do not check the sources"),
    async (session, _, options) => (await load.ageKey()).rotateAgeKey(session, options),
  );
}

function addSettingFlags(command: Command): Command {
  command
    .option("--branch <BRANCH>", "the branch to follow; default: the repository's default branch")
    .addOption(new Option("--tag <TAG>", "the tag to follow").conflicts("branch"))
    .option("--path <PATH>", "a directory or file in the repository; default: its root")
    .option(
      "--manifest <PATH>",
      "a Compose, manifest or Helm values file below --path; repeatable",
      collect,
    )
    .option("--profile <NAME>", "also run the services of this Compose profile", collect)
    .option("-e, --env <NAME=VALUE>", "a variable for Compose files; repeatable", collect)
    .option("--values <FILE>", "a local file of Helm values that override the repository's")
    .option("-u, --username <NAME>", "the user name for HTTPS")
    .option(
      "--password-file <FILE>",
      "the password or access token for HTTPS; - for standard input",
    )
    .option("--ca-file <FILE>", "the certificate authority of the HTTPS server")
    .option("--ssh-key <FILE>", "the private key for SSH, without a passphrase")
    .option("--known-hosts <FILE>", "the host key of the SSH server, as ssh-keyscan prints it")
    .option("--webhook-secret-file <FILE>", "accept webhooks that are signed with this secret")
    .option("--webhook-host <HOST>", "receive webhooks on this ingress host")
    .option("--release <NAME>", "the name of the Helm release; default: that of the source")
    .option(
      "--chart-host <HOST>",
      "allow charts from HOST[:PORT], *.DOMAIN or http://HOST; repeatable",
      collect,
    )
    .option("--age-key-file <FILE>", "also decrypt SOPS files with these private age keys")
    .option("--allow-namespace <NAME>", "also deploy to this namespace; repeatable", collect)
    .option("--allow-cluster", "deploy anything, with the rights of an admin")
    .option("--no-allow-cluster", "deploy with the rights of a deploy token (default)")
    .option("--allow-plaintext", "store decrypted values where they cannot stay encrypted")
    .option("--no-allow-plaintext", "refuse such a commit (default)")
    .option("--interval <DURATION>", "how often to poll, from 1s to 24h; default: 45s")
    .option("--allow-builds", "build images on the leader, where a build can read all its images")
    .option("--no-allow-builds", "refuse a project with builds (default)")
    .option("--prune", "remove what the repository no longer declares (default)")
    .option("--no-prune", "keep it")
    .option("--self-heal", "correct drift automatically")
    .option("--no-self-heal", "only report drift (default)");
  return addWaitFlags(command);
}

function addWaitFlags(command: Command): Command {
  return command
    .option("-d, --detach", "do not wait for the sync and the rollout")
    .option("--wait-timeout <DURATION>", "stop waiting after this time");
}
