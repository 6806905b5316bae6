// The rules of an admission policy that a spec and the replicated state decide.

import { findHostPrivileges } from "../../spec/confinement.ts";
import { isImageName } from "../../spec/images/image-name.ts";
import {
  localImagesPattern,
  matchesImagePattern,
  qualifyRepository,
} from "../../spec/images/image-pattern.ts";
import { isPinTag } from "../../spec/images/image-reference.ts";
import { listVariants } from "../../spec/images/platform-images.ts";
import {
  builtImageName,
  containerImages,
  containersOf,
  isPinned,
  neverPulls,
  parseImageFingerprint,
  type ServiceSpec,
  type TaskTemplate,
  withoutPin,
} from "../../spec/index.ts";
import { isNonRootUser } from "../../spec/non-root.ts";
import type { PolicySpec } from "../automation/policy.ts";
import type { ClusterState } from "../cluster-state.ts";
import { findHostMounts } from "./host-mounts.ts";

export type RuleViolation = {
  readonly rule: keyof typeof rules;
  /** A clause. */
  readonly cause: string;
  /** A sentence. */
  readonly remedy: string;
};

type Subject = {
  readonly state: ClusterState;
  readonly spec: ServiceSpec;
  /** The `USER` of images. One that is missing here is not judged. */
  readonly imageUsers?: ReadonlyMap<string, string>;
  readonly isDryRun?: boolean;
};

/** `problem` continues a sentence that begins with the container. */
type Rule = (
  policy: PolicySpec,
  container: TaskTemplate,
  subject: Subject,
) => Iterable<{ readonly problem: string; readonly remedy: string }>;

const rules = {
  *registries({ registries }, container, subject) {
    if (registries === undefined) return;
    for (const image of containerImages(container)) {
      const isLocal =
        isLocalImage(image) || (image === container.image && usesLocalTag(container, subject));
      const allows = (pattern: string) =>
        isLocal ? pattern === localImagesPattern : matchesImagePattern(image, pattern);
      if (registries.some(allows)) continue;
      yield {
        problem: isLocal
          ? `uses the image ${withoutPin(image)}, which is not known to come from a registry`
          : `uses the image ${qualifyRepository(image)}, which is not from an allowed registry`,
        remedy: `Use an image from ${registries.join(", ")}.`,
      };
    }
  },
  *privileged({ deniesPrivileged }, container) {
    const settings = deniesPrivileged ? findHostPrivileges(container) : [];
    if (settings.length > 0)
      yield {
        problem: `has privileges on its host through ${settings.join(", ")}`,
        remedy: "Remove those settings.",
      };
  },
  *"host-mounts"({ deniesHostMounts }, container, { state, spec }) {
    for (const mount of deniesHostMounts ? findHostMounts(state, spec, container) : [])
      yield { problem: `mounts ${mount}`, remedy: "Use a plain volume, a config or a secret." };
  },
  *"non-root"({ requiresNonRoot }, container, { spec, imageUsers }) {
    if (!requiresNonRoot) return;
    const { postStart = [], preStop = [] } = container;
    const remedy = nonRootRemedy(spec);
    const users = usesImageUser(container)
      ? listVariants(container).map((image) => imageUsers?.get(image))
      : [container.user || undefined];
    const root = users.find((user) => user !== undefined && !isNonRootUser(user));
    if (root !== undefined) yield { problem: `runs as ${describeUser(root)}`, remedy };
    for (const hook of [...postStart, ...preStop])
      if (hook.user && !isNonRootUser(hook.user))
        yield { problem: `runs a hook as ${describeUser(hook.user)}`, remedy };
  },
  *limits({ requiredLimits = [] }, { limits, engine }, { spec }) {
    const amounts = { cpu: limits.cpuMillis ?? engine?.cpuQuotaMicros, memory: limits.memoryBytes };
    const missing = requiredLimits.filter((name) => (amounts[name] ?? 0) <= 0);
    if (missing.length > 0)
      yield {
        problem: `has no ${missing.join(" or ")} limit`,
        remedy: `Set \`${spec.owner ? "" : "deploy."}resources.limits\`.`,
      };
  },
} satisfies Readonly<Record<string, Rule>>;

/** Applies every rule to every container of the spec. */
export function findRuleViolations(policy: PolicySpec, subject: Subject): RuleViolation[] {
  return containersOf(subject.spec.template).flatMap(({ name, template }) =>
    (Object.keys(rules) as RuleViolation["rule"][]).flatMap((rule) =>
      Array.from(rules[rule](policy, template, subject), ({ problem, remedy }) => ({
        rule,
        cause: `${name ? `its container ${name}` : "it"} ${problem}`,
        remedy,
      })),
    ),
  );
}

/** The images whose `USER` decides whether a container of the spec runs as root. */
export function imagesDecidingUser({ template }: ServiceSpec): ReadonlySet<string> {
  return new Set(
    containersOf(template).flatMap((each) =>
      usesImageUser(each.template) ? listVariants(each.template) : [],
    ),
  );
}

export function nonRootRemedy({ owner }: ServiceSpec): string {
  return `Set \`${owner ? "securityContext.runAsUser" : "user"}\` to a number above 0.`;
}

/** With `runAsNonRoot`, the node checks the image before each start. */
function usesImageUser({ user, lifecycle }: TaskTemplate): boolean {
  return !user && !lifecycle?.requiresNonRoot;
}

function describeUser(user: string): string {
  return /^(?:0*|root)(?::|$)/.test(user)
    ? "root"
    : `the user ${JSON.stringify(user.slice(0, 64))}, which may be root`;
}

/** A tag that is never pulled names whatever a node has. A dry run has yet to pin its builds. */
function usesLocalTag({ image, pullPolicy }: TaskTemplate, { spec, isDryRun }: Subject): boolean {
  if (neverPulls(pullPolicy)) return !isPinned(image);
  return (
    isDryRun === true &&
    containersOf(spec.template).some(
      ({ name }) => image === builtImageName(spec.namespace, name || spec.name),
    )
  );
}

/** A build can have any name. Image ids, templates and host programs name no registry either. */
function isLocalImage(image: string): boolean {
  return (
    !isImageName(image) ||
    parseImageFingerprint(image) !== undefined ||
    isPinTag(image) ||
    /^(?:sha256:)?[0-9a-f]+$/.test(image)
  );
}
