import type { Command } from "commander";
import { client } from "../client-command.ts";
import { yes } from "./arguments.ts";

const load = {
  promote: () => import("../commands/deploy/promote.ts"),
  rollout: () => import("../commands/deploy/rollout.ts"),
};

/** The way of a new revision to all replicas. */
export function addRollouts(program: Command): void {
  const rollout = program.command("rollout").description("updates under way").exitOverride();
  client(
    rollout
      .command("status")
      .description("follow an update to its end; fails if it was rolled back or halted")
      .argument("[SERVICE...]", "default: those of the project")
      .option("--wait <DURATION>", "give up waiting after this long; the update goes on"),
    async (session, [names], options) =>
      (await load.rollout()).awaitRollout(session, names as string[], options),
  );
  client(
    rollout
      .command("pause")
      .description("halt an update: old and new tasks stay as they are")
      .argument("<SERVICE>"),
    async (session, [name]) => (await load.rollout()).pauseRollout(session, String(name)),
  );
  client(
    rollout
      .command("resume")
      .description("let an update that was paused go on")
      .argument("<SERVICE>")
      .option("-d, --detach", "return when it is accepted"),
    async (session, [name], options) =>
      (await load.rollout()).resumeRollout(session, String(name), options),
  );
}

export function addPromotion(program: Command): void {
  client(
    program
      .command("promote")
      .description("run in another namespace what runs in this one, to the digest")
      .argument("<SERVICE>")
      .option("--to <NS>", "the namespace that it is for")
      .option("--from <NS>", "the namespace that it is in")
      .option("--all", "take over its environment and limits too, not only its image")
      .option(...yes)
      .option("--dry-run", "only show what would change")
      .option("-d, --detach", "return when it is accepted"),
    async (session, [name], options) =>
      (await load.promote()).promote(session, String(name), options),
  );
}
