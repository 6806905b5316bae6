// Declares `skein rollout` and `skein promote`.

import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { yesFlag } from "./arguments.ts";

const load = {
  promote: () => import("../commands/deploy/promote.ts"),
  rollout: () => import("../commands/deploy/rollout.ts"),
};

export function addRolloutCommands(program: Command): void {
  const rollout = program
    .command("rollout")
    .description("follow, pause or resume rollouts")
    .exitOverride();
  clientAction(
    rollout
      .command("status")
      .description("wait for a rollout; fails if it was rolled back or paused")
      .argument("[SERVICE...]", "default: all services of the project")
      .option("--wait <DURATION>", "stop waiting after this long; the rollout continues"),
    async (session, [names], options) =>
      (await load.rollout()).awaitRollout(session, names as string[], options),
  );
  clientAction(
    rollout
      .command("pause")
      .description("pause a rollout: old and new tasks stay as they are")
      .argument("<SERVICE>"),
    async (session, [name]) => (await load.rollout()).pauseRollout(session, String(name)),
  );
  clientAction(
    rollout
      .command("resume")
      .description("resume a paused rollout")
      .argument("<SERVICE>")
      .option("-d, --detach", "return when it is accepted"),
    async (session, [name], options) =>
      (await load.rollout()).resumeRollout(session, String(name), options),
  );
}

export function addPromoteCommand(program: Command): void {
  clientAction(
    program
      .command("promote")
      .description("deploy the exact images of the project or a service in another namespace")
      .argument("[SERVICE]")
      .option("--to <NS>", "the target namespace")
      .option("--from <NS>", "the source namespace")
      .option("--all", "also copy environment and limits, not only images")
      .option(...yesFlag)
      .option("--dry-run", "only show what would change")
      .option("-d, --detach", "return when it is accepted"),
    async (session, [name], options) =>
      (await load.promote()).promote(session, name?.toString(), options),
  );
}
