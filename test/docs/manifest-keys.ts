// Renders the key tables of the manifest reference.

import { isDeepStrictEqual } from "node:util";
import {
  describeType,
  type KeySchema,
  type SectionName,
} from "../../src/compose/schema/key-schema.ts";
import { keyTable } from "../../src/compose/schema/key-table.ts";
import { code, codeList, renderTable } from "./generated.ts";

/** Section headings, in display order. */
const chapters: readonly (readonly [SectionName, string])[] = [
  ["top", "Top level"],
  ["include", "Entries of `include`"],
  ["service", "Services: `services.NAME`"],
  ["extends", "`extends`"],
  ["env_file", "Entries of `env_file`"],
  ["port", "Entries of `ports`"],
  ["mount", "Entries of `volumes` of a service"],
  ["bind", "`bind` of a mount"],
  ["mount_volume", "`volume` of a mount"],
  ["mount_image", "`image` of a mount"],
  ["mount_tmpfs", "`tmpfs` of a mount"],
  ["device", "Entries of `devices`"],
  ["build", "`build`"],
  ["build_secret", "Entries of `build.secrets`"],
  ["ulimit", "Entries of `ulimits`"],
  ["logging", "`logging`"],
  ["blkio_config", "`blkio_config`"],
  ["blkio_weight", "Entries of `blkio_config.weight_device`"],
  ["blkio_rate", "Rates of `blkio_config`"],
  ["ingress", "Entries of `x-ingress`"],
  ["redirect", "`redirect` of a route"],
  ["rate_limit", "`rate_limit` of a route"],
  ["forward_auth", "`forward_auth` of a route"],
  ["cors", "`cors` of a route"],
  ["hsts", "`hsts` of a route"],
  ["healthcheck", "`healthcheck`"],
  ["x-healthcheck", "`x-healthcheck`"],
  ["pre_start", "Entries of `pre_start`"],
  ["x-pre_deploy", "`x-pre_deploy`"],
  ["hook", "Entries of `post_start` and `pre_stop`"],
  ["depends_on", "Entries of `depends_on`"],
  ["deploy", "`deploy`"],
  ["update_config", "`deploy.update_config`"],
  ["rollback_config", "`deploy.rollback_config`"],
  ["restart_policy", "`deploy.restart_policy`"],
  ["resources", "`deploy.resources`"],
  ["limits", "`deploy.resources.limits`"],
  ["reservations", "`deploy.resources.reservations`"],
  ["device_request", "Entries of `gpus` and of reserved `devices`"],
  ["generic_resource", "Entries of `generic_resources`"],
  ["discrete_resource", "`discrete_resource_spec`"],
  ["placement", "`deploy.placement`"],
  ["preference", "Entries of `deploy.placement.preferences`"],
  ["x-placement", "`x-placement`"],
  ["x-update", "`x-update`"],
  ["x-balance", "`x-balance`"],
  ["x-autoscale", "`x-autoscale`"],
  ["x-failover", "`x-failover`"],
  ["x-schedule", "`x-schedule`"],
  ["x-job", "`x-job`"],
  ["triggers", "`triggers` of a job"],
  ["schedule", "Entries of `schedule` of a job"],
  ["x-network", "`x-network`"],
  ["network", "Networks: `networks.NAME`"],
  ["attachment", "Entries of `networks` of a service"],
  ["external", "`external` of a network, volume, config or secret"],
  ["volume", "Volumes: `volumes.NAME`"],
  ["x-export", "`x-export` of a volume"],
  ["x-copies", "`x-copies` of a volume"],
  ["x-snapshots", "`x-snapshots` of a volume"],
  ["x-backup", "`x-backup` of a volume"],
  ["value_use", "Entries of `configs` and `secrets` of a service"],
  ["config", "Configs: `configs.NAME`"],
  ["secret", "Secrets: `secrets.NAME`"],
];

/** Sections that repeat keys of another, and refer to it for those. */
const baseSections: Partial<Record<SectionName, SectionName>> = {
  "x-healthcheck": "healthcheck",
  secret: "config",
};

const unsupportedTitles = {
  "no-effect": "Accepted without effect",
  "not-yet": "Not supported yet",
  "never-ignored": "Not supported yet, and never ignored",
};

/** The page's introduction gives this reason once. */
const aliasReason = /, for compatibility with tools that do not know [^.]+/;

export function renderManifestKeys(): string {
  return chapters
    .flatMap(([name, heading]) => [
      `## ${heading}`,
      renderSupported(name),
      ...renderUnsupported(name),
    ])
    .join("\n\n");
}

function renderSupported(section: SectionName): string {
  const base = baseSections[section];
  const repeated: string[] = [];
  const rows: string[][] = [];
  for (const [key, schema] of Object.entries(keyTable[section])) {
    if (schema.status !== "supported") continue;
    if (base && isDeepStrictEqual(keyTable[base][key], schema)) repeated.push(key);
    else rows.push([code(key), describeValue(schema), schema.note.replace(aliasReason, "")]);
  }
  if (repeated.length > 0) rows.push([codeList(repeated), "", `As for a ${base}, above.`]);
  return renderTable(["Key", "Value", "Meaning"], rows);
}

/** Uses the short terms that the page defines under "Values". */
function describeValue({ type, example }: Extract<KeySchema, { status: "supported" }>): string {
  switch (type.kind) {
    case "text":
      return `string: ${code(example)}`;
    case "texts":
      return `list: ${code(example)}`;
    case "boolean":
    case "command":
    case "pairs":
      return type.kind;
    case "integer":
      return `${type.minimum}–${type.maximum}`;
    case "number":
      return `number, ${type.minimum}–${type.maximum}`;
    case "duration":
      return type.minimumMs > 0 ? "positive duration" : "duration";
    case "bytes":
      return type.minimum > 1 ? `size, at least ${type.minimum / 2 ** 20}M` : "size";
    case "cpus":
      return "CPUs";
    default:
      return describeType(type).replaceAll(/\ba (?=map|list)/g, "");
  }
}

function renderUnsupported(section: SectionName): readonly string[] {
  return Object.entries(unsupportedTitles).flatMap(([status, title]) => {
    const keys = Object.entries(keyTable[section]).filter(([, schema]) => schema.status === status);
    const byNote = Map.groupBy(keys, ([, schema]) => schema.note + describeAccepted(schema));
    const items = [...byNote].map(
      ([note, group]) => `- ${codeList(group.map(([key]) => key))}: ${note}`,
    );
    return items.length === 0 ? [] : [`${title}:`, items.join("\n")];
  });
}

function describeAccepted(schema: KeySchema): string {
  if (schema.status === "supported") return "";
  const values = schema.defaults.map(String).filter((value) => value !== "");
  return values.length === 0 ? "" : ` Accepted: ${codeList(values)}.`;
}
