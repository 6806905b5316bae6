import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { collect, yesFlag } from "./arguments.ts";

const load = () => import("../commands/network/route-class.ts");

/** Declares `skein route class`. */
export function addRouteClassCommands(route: Command): void {
  const routeClass = route
    .command("class")
    .description("decide who may use an ingress, gateway or load balancer class");
  clientAction(
    routeClass
      .command("set")
      .description("set the clients of a class, also for its existing objects")
      .argument("<CLASS>")
      .option("--allow <CIDR>", "an address, a network or `private`; repeatable", collect)
      .option("--public", "admit everyone")
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load()).setRouteClass(session, String(name), options),
  );
  clientAction(
    routeClass.command("ls").description("list the classes that are decided or in use"),
    async (session) => (await load()).listRouteClasses(session),
  );
  clientAction(
    routeClass.command("rm").description("remove a class that no object uses").argument("<CLASS>"),
    async (session, [name]) => (await load()).removeRouteClass(session, String(name)),
  );
}
