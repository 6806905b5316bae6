import { type Command, Option } from "commander";
import { clientAction } from "../command-action.ts";
import {
  addManifestFlags,
  collect,
  createOnConflictOption,
  inPlaceFlag,
  noQueueFlag,
  syncFlag,
  timeForms,
  yesFlag,
} from "./arguments.ts";
import { addRouteClassCommands } from "./route-classes.ts";

const load = {
  rollback: () => import("../commands/deploy/rollback.ts"),
  rollbackProject: () => import("../commands/deploy/rollback-project.ts"),
  releases: () => import("../commands/observe/releases.ts"),
  whyAt: () => import("../commands/observe/why-at.ts"),
  plan: () => import("../commands/deploy/plan.ts"),
  why: () => import("../commands/observe/why.ts"),
  whyTo: () => import("../commands/network/why-to.ts"),
  route: () => import("../commands/network/route.ts"),
};

const values = [
  "--values",
  "also show the values of variables, labels and commands, which may be secret",
] as const;

/** Declares `skein why`, `route`, `plan`, `history` and `rollback`. */
export function addExplainCommands(program: Command): void {
  clientAction(
    program
      .command("why")
      .summary("explain a task's placement, a connection or a URL")
      .description(
        "explain why tasks are placed or pending, whether they reach a service, or how a URL is routed",
      )
      .argument("<SERVICE[.SLOT]|URL>")
      .option("--at <TIME>", `at a past time: ${timeForms}`)
      .addOption(
        new Option(
          "--to <NAME[:PORT]>",
          "test a connection to this target and explain a failure: db:5432, dns:53/udp",
        ).conflicts("at"),
      ),
    async (session, [name], { at, to }) => {
      if (String(name).includes("://"))
        return (await load.route()).whyUrl(session, String(name), { at, to });
      if (to !== undefined) return (await load.whyTo()).whyTo(session, String(name), String(to));
      if (at !== undefined) return (await load.whyAt()).whyAt(session, String(name), String(at));
      const routes = await load.route();
      const url = await routes.inferRouteUrl(session, String(name));
      return url === undefined
        ? (await load.why()).why(session, String(name))
        : routes.whyUrl(session, url, {});
    },
  );
  const route = program.command("route").description("show ingress routes, and restrict classes");
  clientAction(
    route.command("ls").description("list routes with their certificates"),
    async (session) => (await load.route()).listRoutes(session),
  );
  addRouteClassCommands(route);
  clientAction(
    addManifestFlags(
      program
        .command("plan")
        .description("preview the effect of a Compose file or a cluster event"),
    )
      .option("--kill <NODE>", "simulate the permanent loss of a node", collect)
      .option("--add-node <SIZE>", "simulate an additional node, such as 4cpu/8g", collect)
      .option("--scale <SERVICE=N>", "simulate a different number of replicas", collect)
      .option(
        "--load <SERVICE=LOAD>",
        "simulate concurrent requests, CPU load or both: web=200, web=3cpu, web=200,3cpu",
        collect,
      )
      .option("--exit-code", "exit with 10 when something would change")
      .addOption(createOnConflictOption())
      .option(...inPlaceFlag)
      .option(...syncFlag)
      .option(...values),
    async (session, _, options) => (await load.plan()).plan(session, options),
  );
  addHistoryCommands(program);
}

function addHistoryCommands(program: Command): void {
  clientAction(
    program
      .command("history")
      .description("list the releases of the project, or the revisions of a service")
      .argument("[SERVICE]")
      .option(...values),
    async (session, [name], options) =>
      name === undefined
        ? (await load.releases()).listReleases(session, options)
        : (await load.why()).history(session, String(name), options),
  );
  clientAction(
    program
      .command("rollback")
      .description("roll the project back to an earlier release, or a service to a revision")
      .argument("[SERVICE]")
      .option("--to <N>", "the release or revision; default: the previous one that did not fail")
      .option("--data", "for a project, also return the data that later versions have run on")
      .option("--dry-run", "for a project, only show what would change")
      .option("--force", "for a database, start the older image on the newer one's files")
      .option(...yesFlag)
      .option("-d, --detach", "return when it is accepted")
      .option(...noQueueFlag),
    async (session, [name], options) =>
      name === undefined
        ? (await load.rollbackProject()).rollBackProject(session, options)
        : (await load.rollback()).rollBack(session, String(name), options),
  );
}
