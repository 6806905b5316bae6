import { stopsFirst } from "../../../model/spec/exclusive.ts";
import type { Position, ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { compileBalance } from "../ingress/balance.ts";
import { compileUpdate } from "./compile-deploy.ts";
import { compileFailover } from "./compile-failover.ts";
import { compileRollback, compileStrategy } from "./compile-rollout.ts";

/** How tasks take each other's place: by updates, by roll-backs, and when their node is lost. */
export function compileRolling(
  section: Section,
  deploy: Section | undefined,
  {
    kind,
    template,
    position,
    diagnostics,
  }: {
    readonly kind: ServiceSpec["mode"]["kind"];
    /** Of the whole task: what two tasks cannot share decides which one goes first. */
    readonly template: TaskTemplate;
    readonly position: Position;
    readonly diagnostics: Diagnostics;
  },
): Pick<ServiceSpec, "update" | "rollback" | "failover" | "balance"> {
  const failover = compileFailover(section, { kind, template, diagnostics });
  const said = section.child("x-update")?.tree("strategy");
  const asked = said?.kind === "scalar" ? said.text : undefined;
  const rolling = compileUpdate(deploy, { stopsFirst: stopsFirst(template, failover, asked) });
  if (failover?.isFenced === true && rolling.order === "start-first") {
    const what = "a fenced service never has two tasks in one place, not even in an update";
    diagnostics.problem(deploy?.position ?? position, what, "write `order: stop-first`");
  }
  const strategy = compileStrategy(section, { update: rolling, kind, diagnostics });
  const rollback = compileRollback(deploy, rolling);
  if (template.networkMode === "host" && [rolling.order, rollback?.order].includes("start-first")) {
    const what = "on the network of its machine a new task cannot have the ports of the old one";
    diagnostics.problem(deploy?.position ?? position, what, "write `order: stop-first`");
  }
  return {
    update: { ...rolling, ...(strategy && { strategy }) },
    ...(rollback && { rollback }),
    ...(failover && { failover }),
    ...compileBalance(section),
  };
}
