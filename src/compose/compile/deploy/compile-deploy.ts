// Compiles the `deploy` key: mode, update config, restart policy and placement.

import { didYouMean } from "../../../lib/did-you-mean.ts";
import { readInteger } from "../../../model/spec/scalars.ts";
import type { RolloutSpec, ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { type PositionedText, Section } from "../../load/section.ts";
import {
  failureActions,
  modes,
  placementStrategies,
  restartConditions,
  updateOrders,
} from "../../schema/deploy-keys.ts";
import { excerpt } from "../../schema/tree.ts";
import { compileJobMode } from "./compile-job.ts";
import { normalisePlatformValue } from "./compile-node-constraints.ts";

type Restart = TaskTemplate["restart"];
type Placement = ServiceSpec["placement"];
type Constraint = Placement["constraints"][number];

/** Compiles `deploy.mode` with `deploy.replicas` or `scale`. */
export function compileMode(
  service: Section,
  deploy: Section | undefined,
  {
    retries,
    kind,
    diagnostics,
  }: {
    readonly retries: number;
    readonly kind: ServiceSpec["mode"]["kind"];
    readonly diagnostics: Diagnostics;
  },
): ServiceSpec["mode"] {
  const replicas = deploy?.integer("replicas");
  const scale = service.integer("scale");
  if (replicas !== undefined && scale !== undefined && replicas !== scale) {
    diagnostics.problem(
      service.positionOf("scale"),
      `\`scale\` is ${scale} and \`deploy.replicas\` is ${replicas}`,
      "keep one of them",
    );
  }
  if (kind === "replicated") return { kind, replicas: replicas ?? scale ?? 1 };
  if (kind === "replicated-job") {
    return compileJobMode(service, { kind, replicas: replicas ?? scale, retries, diagnostics });
  }
  if ((replicas ?? scale) === 1) {
    const message = `the replica count has no effect in mode \`${kind}\``;
    diagnostics.remark(deploy?.positionOf("mode") ?? service.position, message, "remove it");
  } else if (replicas !== undefined || scale !== undefined) {
    diagnostics.problem(
      deploy?.positionOf("mode") ?? service.position,
      `a service in mode \`${kind}\` runs once on every node and cannot have a replica count`,
      `remove \`replicas\`, or \`mode: ${kind}\``,
    );
  }
  if (kind === "global") return { kind };
  return compileJobMode(service, { kind, replicas: undefined, retries, diagnostics });
}

export function readReplicas(service: Section): number | undefined {
  return service.child("deploy")?.integer("replicas") ?? service.integer("scale");
}

/**
 * Reads `deploy.mode`. A service becomes a job if it has a schedule or others await its completion.
 */
export function compileModeKind(
  deploy: Section | undefined,
  {
    isScheduled,
    isAwaited,
    diagnostics,
  }: {
    readonly isScheduled: boolean;
    readonly isAwaited: boolean;
    readonly diagnostics: Diagnostics;
  },
): ServiceSpec["mode"]["kind"] {
  const declared = deploy?.choice("mode", modes);
  if (!isScheduled) {
    // An explicit `replicated` is treated like the default.
    return isAwaited && declared !== "global" && declared !== "global-job"
      ? "replicated-job"
      : (declared ?? "replicated");
  }
  if (deploy !== undefined && (declared === "replicated" || declared === "global")) {
    diagnostics.problem(
      deploy.positionOf("mode"),
      `a service with \`x-schedule\` is a job, so its mode cannot be \`${declared}\``,
      "write `replicated-job` or `global-job`, or remove `mode`",
    );
  }
  return declared === "global-job" ? declared : "replicated-job";
}

/** Compiles `deploy.update_config`. `stopsFirst` means that two tasks cannot run side by side. */
export function compileUpdate(
  deploy: Section | undefined,
  options: { readonly stopsFirst: boolean },
): RolloutSpec {
  const update = deploy?.child("update_config");
  return {
    parallelism: update?.integer("parallelism") ?? 1,
    delayMs: update?.durationMs("delay") ?? 0,
    order:
      update?.choice("order", updateOrders) ?? (options.stopsFirst ? "stop-first" : "start-first"),
    monitorMs: update?.durationMs("monitor") ?? 5_000,
    failureAction: update?.choice("failure_action", failureActions) ?? "rollback",
    maxFailureRatio: update?.number("max_failure_ratio") ?? 0,
  };
}

/** Compiles `deploy.restart_policy`, falling back to `restart`. */
export function compileRestart(service: Section, deploy: Section | undefined): Restart {
  const plain = compileRestartKey(service);
  const policy = deploy?.child("restart_policy");
  if (policy === undefined) return plain;
  const maxAttempts = policy.integer("max_attempts");
  return {
    condition: policy.choice("condition", restartConditions) ?? "any",
    delayMs: policy.durationMs("delay") ?? 0,
    windowMs: policy.durationMs("window") ?? 0,
    ...(maxAttempts !== undefined && { maxAttempts }),
  };
}

function compileRestartKey(service: Section): Restart {
  const expected = "`no`, `always`, `on-failure`, `on-failure:ATTEMPTS` or `unless-stopped`";
  const any: Restart = { condition: "any", delayMs: 0, windowMs: 0 };
  const tree = service.tree("restart");
  // YAML 1.1 tools read an unquoted `no` as `false`, so many files contain that.
  if (tree?.kind === "scalar" && tree.type === "boolean") {
    service.reject("restart", expected, 'write `"no"`');
    return any;
  }
  const [word, attempts, ...rest] = (service.text("restart") ?? "always").split(":");
  if (word === "on-failure" && rest.length === 0) {
    if (attempts === undefined) return { ...any, condition: "on-failure" };
    const maxAttempts = readInteger(attempts, { minimum: 0, maximum: 1_000_000 });
    if (maxAttempts !== undefined) return { ...any, condition: "on-failure", maxAttempts };
  }
  if (attempts === undefined && word === "no") return { ...any, condition: "none" };
  if (attempts !== undefined || (word !== "always" && word !== "unless-stopped")) {
    const hint = didYouMean(word ?? "", ["always", "on-failure", "unless-stopped"]);
    service.reject("restart", expected, hint);
  }
  return any;
}

/** Compiles `deploy.placement`, `x-placement` and `x-priority`. */
export function compilePlacement(
  service: Section,
  deploy: Section | undefined,
  diagnostics: Diagnostics,
): Placement {
  const placement = deploy?.child("placement");
  const maxReplicasPerNode = placement?.integer("max_replicas_per_node");
  const constraints = (placement?.texts("constraints") ?? []).flatMap((item) => {
    const constraint = readConstraint(item, diagnostics);
    return constraint === undefined ? [] : [constraint];
  });
  const preferences = compilePreferences(placement, diagnostics);
  const strategy = service.child("x-placement")?.choice("strategy", placementStrategies);
  const priority = service.integer("x-priority") ?? 0;
  return {
    constraints,
    ...(maxReplicasPerNode !== undefined && { maxReplicasPerNode }),
    ...(preferences.length > 0 && { preferences }),
    // Omit defaults, so that writing one explicitly does not change the spec.
    ...(strategy === "pack" && { strategy }),
    ...(priority !== 0 && { priority }),
  };
}

function compilePreferences(
  placement: Section | undefined,
  diagnostics: Diagnostics,
): { readonly spread: string }[] {
  const preferences: { readonly spread: string }[] = [];
  for (const item of placement?.items("preferences") ?? []) {
    const spread =
      item instanceof Section ? item.text("spread") : /^spread=(.+)$/.exec(item.text)?.[1];
    const key = normaliseAttribute(spread ?? "");
    if (isNodeAttribute(key)) preferences.push({ spread: key });
    else if (/^node\.role|[=!]=/.test(key)) {
      // Swarm ignores these too.
      const message = `spreading over \`${excerpt(key)}\` has no effect`;
      diagnostics.notice(item.position, message, "write `spread: node.labels.NAME`");
    } else if (item instanceof Section && item.has("spread")) {
      item.reject("spread", expectedAttributes);
    } else {
      const message = "a placement preference needs `spread`";
      diagnostics.problem(item.position, message, "write `spread: node.labels.NAME`");
    }
  }
  return preferences;
}

const expectedAttributes =
  "one of `node.id`, `node.hostname`, `node.platform.os`, `node.platform.arch` and `node.labels.NAME`";

function isNodeAttribute(key: string): boolean {
  return constraintKeys.includes(key) || /^node\.labels\.[\w./-]+$/.test(key);
}

const constraintKeys = ["node.id", "node.hostname", "node.platform.os", "node.platform.arch"];

function readConstraint(item: PositionedText, diagnostics: Diagnostics): Constraint | undefined {
  const match = /^([^\s=!]+)\s*(==|!=)\s*(.+)$/.exec(item.text.trim());
  const [, written = "", operator = "", value = ""] = match ?? [];
  const key = normaliseAttribute(written);
  if (match === null) {
    const message = `\`${excerpt(item.text)}\` is not a valid constraint`;
    diagnostics.problem(item.position, message, "write `key == value` or `key != value`");
    return undefined;
  }
  if (key === "node.role") {
    checkRole(item, { operator, value, diagnostics });
    return undefined;
  }
  if (!isNodeAttribute(key)) {
    diagnostics.problem(
      item.position,
      `\`${excerpt(key)}\` is not a supported node attribute`,
      didYouMean(key, constraintKeys) ??
        "use `node.id`, `node.hostname`, `node.platform.os`, `node.platform.arch` or `node.labels.NAME`",
    );
    return undefined;
  }
  if (/^engine\./i.test(written)) {
    const message = `\`${excerpt(written)}\` is read as \`${excerpt(key)}\``;
    // Until a node has the label, `!=` excludes no node.
    diagnostics.notice(
      item.position,
      message,
      "add that label to the nodes with `skein node label`",
    );
  }
  return {
    key,
    operator: operator === "==" ? "==" : "!=",
    value: normalisePlatformValue(key, value),
  };
}

/** As in Swarm, only the name of a label is case-sensitive. */
function normaliseAttribute(written: string): string {
  const label = /^(?:node|engine)\.labels\.(.+)$/i.exec(written)?.[1];
  return label === undefined ? written.toLowerCase() : `node.labels.${label}`;
}

/**
 * Swarm has managers and workers. In Skein every node is both, so either role matches all nodes.
 */
function checkRole(
  { position }: PositionedText,
  {
    operator,
    value,
    diagnostics,
  }: { readonly operator: string; readonly value: string; readonly diagnostics: Diagnostics },
): void {
  const constraint = `\`node.role ${operator} ${excerpt(value)}\``;
  const hint = "to select nodes, label them and write `node.labels.NAME == value`";
  if (!/^(?:manager|worker)$/i.test(value)) {
    diagnostics.problem(
      position,
      `${constraint} has an unknown role: use \`manager\` or \`worker\``,
    );
  } else {
    diagnostics.notice(
      position,
      `${constraint} matches every node, because Skein has no node roles`,
      hint,
    );
  }
}
