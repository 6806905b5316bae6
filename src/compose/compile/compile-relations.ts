// Compiles the keys that refer to other services: `depends_on`, `network_mode`, `x-pod` and
// `volumes_from`.

import { didYouMean } from "../../lib/did-you-mean.ts";
import type { DependencySpec, Position, TaskTemplate } from "../../model/spec/service-spec.ts";
import type { PositionedText, Section } from "../load/section.ts";
import { dependencyConditions } from "../schema/service-keys.ts";
import { excerpt } from "../schema/tree.ts";
import { readReplicas } from "./deploy/compile-deploy.ts";

/** An entry of `depends_on`. */
export type Dependency = Omit<DependencySpec, "service"> & {
  /** The service's name in the manifest. */
  readonly name: string;
  readonly position: Position;
};

/** An entry of `volumes_from`: a container whose mounts are inherited. */
export type MountSource = {
  readonly name: string;
  readonly readOnly: boolean;
  /** Whether the two containers implicitly form a pod. */
  readonly makesPod: boolean;
  readonly position: Position;
};

/** A service's references to other services in its manifest. */
export type Relations = {
  readonly dependsOn: readonly Dependency[];
  /** The service whose network namespace it joins. */
  readonly networkOwner?: PositionedText;
  readonly networkMode?: TaskTemplate["networkMode"];
  /** An external network named by `network_mode`. */
  readonly network?: string;
  /** The pod that it belongs to. */
  readonly pod: PositionedText | undefined;
  readonly volumesFrom: readonly MountSource[];
};

const conditions: Readonly<
  Record<(typeof dependencyConditions)[number], DependencySpec["condition"]>
> = {
  service_started: "started",
  service_healthy: "healthy",
  service_completed_successfully: "completed",
};

/** Keys that a container cannot set if it joins another's network namespace. */
export const networkNamespaceKeys = [
  "hostname",
  "domainname",
  "dns",
  "dns_opt",
  "dns_search",
  "extra_hosts",
];

type Services = readonly { readonly name: string; readonly section: Section }[];

export function compileRelations(section: Section, all: Services): Relations {
  return {
    dependsOn: section.references("depends_on").map(({ name, position, section: entry }) => ({
      name,
      position,
      condition: conditions[entry.choice("condition", dependencyConditions) ?? "service_started"],
      isRequired: entry.boolean("required") ?? true,
      restart: entry.boolean("restart") ?? false,
    })),
    ...compileNetworkMode(section, all),
    pod: compilePodName(section),
    volumesFrom: section.texts("volumes_from").flatMap((item) => {
      const source = parseMountSource(item, section, all);
      return source === undefined ? [] : [source];
    }),
  };
}

function compileNetworkMode(
  section: Section,
  all: Services,
): Pick<Relations, "networkOwner" | "networkMode" | "network"> {
  const text = section.text("network_mode");
  // The engine's default network needs no setting.
  if (text === undefined || text === "bridge" || text === "default") return {};
  if (text === "host" || text === "none") return { networkMode: text };
  const position = section.positionOf("network_mode");
  const [, kind, written = ""] = /^(service|container):(.+)$/.exec(text) ?? [];
  const name = kind === "container" ? findByContainerName(written, all) : written;
  if (name) return { networkOwner: { text: name, position } };
  const suggestion = didYouMean(text, ["host", "none", "bridge"]);
  if (suggestion === undefined && /^\w[\w.-]*$/.test(text)) return { network: text };
  // Never ignore this key: it may keep the container behind another container's VPN.
  section.diagnostics.neverIgnored(
    position,
    `\`network_mode: ${excerpt(text)}\` is not supported yet`,
    kind === "container"
      ? "no service of this file has that `container_name`: put both into one file, or `include` the other"
      : (suggestion ?? "write `service:NAME`, `host` or `none`, or use `networks`"),
  );
  return {};
}

function findByContainerName(container: string, all: Services): string | undefined {
  return all.find(({ section }) => section.text("container_name") === container)?.name;
}

function compilePodName(section: Section): PositionedText | undefined {
  const text = section.text("x-pod");
  return text === undefined ? undefined : { text, position: section.positionOf("x-pod") };
}

/** `[container:]NAME[:ro|rw]`; docker-compose 1.29 prints `service:NAME:rw`. */
function parseMountSource(
  { text, position }: PositionedText,
  section: Section,
  all: Services,
): MountSource | undefined {
  const [written = "", access = "rw", ...rest] = text
    .replace(/^container:|^service:(?=.*:)/, "")
    .split(":");
  const name = text.startsWith("container:") ? findByContainerName(written, all) : written;
  if (name === undefined || rest.length > 0 || (access !== "ro" && access !== "rw")) {
    const message = `\`${excerpt(text)}\` does not refer to a service in this file`;
    section.diagnostics.problem(position, message, "write `NAME` or `NAME:ro`");
    return undefined;
  }
  const source = all.find((each) => each.name === name)?.section;
  const makesPod = source !== undefined && canSharePod(section, source);
  return { name, readOnly: access === "ro", position, makesPod };
}

/**
 * An implicit pod must not give either container access to more networks, and must not include a
 * data-only container, whose exit would end the pod.
 */
function canSharePod(user: Section, source: Section): boolean {
  const networksKey = (each: Section) =>
    each
      .references("networks")
      .map(({ name }) => name)
      .sort()
      .join();
  const isLongRunning = (each: Section) =>
    /^(?:always|unless-stopped)$/.test(each.text("restart") ?? "") ||
    ["ports", "expose", "healthcheck"].some((key) => each.has(key));
  const counts = new Set([user, source].flatMap((each) => readReplicas(each) ?? []));
  return (
    counts.size <= 1 &&
    !counts.has(0) &&
    !networkNamespaceKeys.some((key) => user.has(key)) &&
    networksKey(user) === networksKey(source) &&
    [user, source].every((each) => isLongRunning(each) && !each.has("x-pod"))
  );
}
