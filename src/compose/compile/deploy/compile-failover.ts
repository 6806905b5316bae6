import { minFenceAfterMs } from "../../../model/spec/fencing-lease.ts";
import { stopTimeMs } from "../../../model/spec/pod.ts";
import type { FailoverSpec, ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { reconnectPolicies } from "../../schema/failover-keys.ts";

/** Compiles `x-failover`. Undefined if it has only defaults. */
export function compileFailover(
  service: Section,
  {
    kind,
    template,
    diagnostics,
  }: {
    readonly kind: ServiceSpec["mode"]["kind"];
    readonly template: TaskTemplate;
    readonly diagnostics: Diagnostics;
  },
): FailoverSpec | undefined {
  const section = service.child("x-failover");
  if (section === undefined) return undefined;
  const afterMs = section.durationMs("after");
  const reconnect = section.choice("reconnect", reconnectPolicies);
  const fence = section.boolean("fence");
  const isFenced = fence === true;
  if (kind === "global" || kind === "global-job") {
    const message = "the tasks of a global service or job do not fail over to another node";
    diagnostics.problem(section.position, message, "remove `x-failover`");
  }
  if (kind === "replicated-job") {
    for (const key of ["reconnect", "fence"]) {
      if (!section.has(key)) continue;
      const message = `\`x-failover.${key}\` does not apply to a job, whose lost tasks are retried`;
      diagnostics.problem(section.positionOf(key), message, `remove \`${key}\``);
    }
  }
  if (isFenced && reconnect === "keep-original") {
    const message =
      "a fenced task is stopped when its node is partitioned, so there is no original to keep";
    diagnostics.problem(section.positionOf("reconnect"), message, "remove `reconnect` or `fence`");
  }
  if (isFenced) checkFence(section, { afterMs, template, diagnostics });
  const spec: FailoverSpec = {
    ...(afterMs !== undefined && { afterMs }),
    ...(reconnect === "keep-original" && { reconnect }),
    ...(isFenced && { isFenced }),
    ...(fence === false && { isUnfenced: true }),
  };
  return Object.keys(spec).length === 0 ? undefined : spec;
}

function checkFence(
  section: Section,
  {
    afterMs,
    template,
    diagnostics,
  }: {
    readonly afterMs: number | undefined;
    readonly template: TaskTemplate;
    readonly diagnostics: Diagnostics;
  },
): void {
  const minMs = stopTimeMs(template) + minFenceAfterMs;
  if (afterMs !== undefined && afterMs >= minMs) return;
  const seconds = Math.ceil(minMs / 1_000);
  diagnostics.problem(
    section.positionOf("after"),
    `a fenced service needs \`x-failover.after\` of at least ${seconds}s: the time to stop under \`stop_grace_period\`, plus 20s for its node to detect a partition`,
    `write \`after: ${seconds}s\` or more`,
  );
}
