// Declares `skein up`, `down`, `scale`, `restart`, `stop`, `start`, `rm` and `queue`.

import { type Command, InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../../lib/units.ts";
import { clientAction } from "../command-action.ts";
import {
  addManifestFlags,
  collect,
  createOnConflictOption,
  inPlaceFlag,
  noQueueFlag,
  noRegistryAuthFlag,
  stringList,
  syncFlag,
  yesFlag,
} from "./arguments.ts";

const load = {
  lifecycle: () => import("../commands/deploy/lifecycle.ts"),
  down: () => import("../commands/deploy/down.ts"),
  queue: () => import("../commands/cluster/queue.ts"),
  up: () => import("../commands/deploy/up.ts"),
};

const removeOrphans = [
  "--remove-orphans",
  "also remove the namespace's services that are not in the file, except the jobs of `skein run`",
] as const;

/** Returns milliseconds. A bare number means seconds, as in Compose. */
function parseWaitTimeout(text: string): number {
  const ms = parseDuration(/^\d+$/.test(text) ? `${text}s` : text);
  if (ms !== undefined) return ms;
  throw new InvalidArgumentError(
    "Write a whole number of seconds or a duration, such as 60 or 1h30m.",
  );
}

function addUp(program: Command): void {
  clientAction(
    addManifestFlags(
      program.command("up").description("deploy a Compose file or Kubernetes manifests"),
    )
      .argument("[SERVICE...]", "only these and their dependencies")
      .option("-d, --detach", "accepted as in Compose; it waits all the same")
      .option("--wait", "wait until the deploy has succeeded or failed; this is the default")
      .option("--no-wait", "return when it is accepted")
      .option(
        "--wait-timeout <DURATION>",
        "stop waiting after this long; 60 means 60s",
        parseWaitTimeout,
      )
      .option("--no-deps", "do not deploy or wait for the dependencies of the named services")
      .option("--scale <SERVICE=N>", "override the number of replicas in the file", collect)
      .option("--force-recreate", "replace containers even if nothing has changed")
      .option("--upgrade-postgres <SERVICE>", "first load its data into its new major version")
      .option(...removeOrphans)
      .option("--with-registry-auth", "accepted as in Swarm; this is the default")
      .option(...noRegistryAuthFlag)
      .option("--dry-run", "only show what would change")
      .addOption(createOnConflictOption())
      .option(...inPlaceFlag)
      .option(...syncFlag)
      .option("--take-over", "stop the project's Compose containers, and use their data")
      .option("--share-storage", "let containers outside Skein keep writing to its data")
      .option(...yesFlag)
      .option("--build", "build all images, not only those that are missing")
      .option("--no-build", "do not build images")
      .option("--revert-secrets", "also deploy a secret's value that was rotated away")
      .addOption(
        new Option("--pull <WHEN>", "when to resolve tags against their registry").choices([
          "always",
          "missing",
          "never",
        ]),
      )
      .option(...noQueueFlag),
    async (session, [names], options) => (await load.up()).up(session, options, stringList(names)),
  );
}

export function addLifecycleCommands(program: Command): void {
  addUp(program);
  clientAction(
    addManifestFlags(
      program
        .command("down")
        .summary("remove the services of a Compose file")
        .description(
          "remove the services of the Compose file; with -n and no file, all services of the namespace",
        ),
    )
      .argument("[SERVICE...]", "only these")
      .option(
        "-v, --volumes",
        "also delete their volumes, except external, shared, synced and plugin volumes",
      )
      .option(...removeOrphans)
      .option("--if-deployed", "exit with 0 if there is nothing to remove")
      .option(...yesFlag)
      .option(...noQueueFlag),
    async (session, [names], options) =>
      (await load.down()).down(session, options, stringList(names)),
  );
  clientAction(
    program
      .command("scale")
      .description("change the number of replicas")
      .argument("<SERVICE=N...>")
      .option("-d, --detach", "return when it is accepted")
      .option(...noQueueFlag),
    async (session, [pairs], options) =>
      (await load.lifecycle()).scale(session, stringList(pairs), options),
  );
  addStartStopCommands(program);
  clientAction(
    program
      .command("rm")
      .description("remove services")
      .option(...yesFlag)
      .argument("<SERVICE...>")
      .option(...noQueueFlag),
    async (session, [names], options) =>
      (await load.lifecycle()).remove(session, stringList(names), options),
  );
}

function addStartStopCommands(program: Command): void {
  const actions = [
    ["restart", "replace the containers of services, as in a rolling update"],
    ["stop", "stop services without removing them"],
    ["start", "start stopped services and their dependencies"],
  ] as const;
  for (const [action, description] of actions) {
    clientAction(
      program
        .command(action)
        .description(description)
        .argument("[SERVICE...]", "default: all services of the project")
        .option(...yesFlag)
        .option("-d, --detach", "return when it is accepted")
        .option(...noQueueFlag),
      async (session, [names], options) =>
        (await load.lifecycle()).controlServices(session, action, stringList(names), options),
    );
  }
}

export function addQueueCommands(program: Command): void {
  const queue = program
    .command("queue")
    .description("manage changes that are queued until there is a quorum")
    .exitOverride();
  clientAction(queue.command("ls").description("list queued changes"), async (session) =>
    (await load.queue()).listQueue(session),
  );
  clientAction(
    queue.command("cancel").description("cancel queued changes").argument("<NUMBER...>"),
    async (session, [numbers]) => (await load.queue()).cancelQueued(session, stringList(numbers)),
  );
  clientAction(
    queue
      .command("apply")
      .description("apply a rejected change, overwriting later changes")
      .argument("<NUMBER>"),
    async (session, [number]) => (await load.queue()).applyQueued(session, String(number)),
  );
}
