import { sumResources } from "../../../model/spec/devices.ts";
import { readInteger } from "../../../model/spec/scalars.ts";
import type {
  DeviceRequest,
  GenericResource,
  TaskTemplate,
} from "../../../model/spec/service-spec.ts";
import { type PositionedText, Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";

/** Compiles `gpus`, and `devices` and `generic_resources` in `deploy.resources.reservations`. */
export function compileDeviceRequests(
  service: Section,
  reservations: Section | undefined,
): Pick<TaskTemplate, "deviceRequests" | "genericResources"> {
  const refuse = ({ text, position }: PositionedText, key: string, suggestion: string) => {
    const message = `\`${excerpt(text)}\` is not a valid entry of \`${key}\``;
    service.diagnostics.problem(position, message, `write ${suggestion}`);
    return [];
  };
  const devices = (reservations?.items("devices") ?? []).flatMap((item) =>
    item instanceof Section
      ? compileRequest(item, [])
      : refuse(item, "devices", "`capabilities: [gpu]`"),
  );
  const gpus = service.items("gpus").flatMap((item) => {
    if (item instanceof Section) return compileRequest(item, ["gpu"]);
    return item.text === "all"
      ? { capabilities: ["gpu"] }
      : refuse(item, "gpus", "`all`, or `[{count: 1}]`");
  });
  const ids = service.items("devices").flatMap((item) => readCdiName(item) ?? []);
  const named = ids.length === 0 ? [] : [{ capabilities: [], driver: "cdi", ids }];
  const deviceRequests = [...devices, ...gpus, ...named];
  const genericResources = sumResources(
    (reservations?.items("generic_resources") ?? []).flatMap((item) =>
      item instanceof Section
        ? compileResource(item)
        : refuse(item, "generic_resources", resourceExample),
    ),
  );
  return {
    ...(deviceRequests.length > 0 && { deviceRequests }),
    ...(genericResources.length > 0 && { genericResources }),
  };
}

/**
 * Returns the CDI name of a `devices` entry, such as `nvidia.com/gpu=all`. Undefined for a path.
 */
export function readCdiName(item: PositionedText | Section): string | undefined {
  const name = item instanceof Section ? item.text("source") : item.text;
  return /^[a-z][\w.-]*\/[\w.-]+=[\w.:-]+$/i.exec(name ?? "")?.[0];
}

function compileRequest(request: Section, implied: readonly string[]): DeviceRequest[] {
  const textsAt = (key: string) => request.texts(key).map(({ text }) => text);
  const capabilities = [...new Set([...textsAt("capabilities"), ...implied])].sort();
  const driver = request.text("driver");
  if (capabilities.length === 0 && driver !== "cdi")
    request.reject("capabilities", "a list such as `[gpu]`");
  const ids = textsAt("device_ids");
  const count = compileCount(request);
  if (ids.length > 0 && request.has("count")) {
    const message = "`count` and `device_ids` cannot both be set";
    request.diagnostics.problem(request.positionOf("count"), message, "keep one of them");
  }
  const options = [...request.pairs("options")].map(([name, { text = "" }]) => [name, text]);
  // Allows `count: ${GPUS:-0}` on hosts without GPUs.
  if (count === 0) return [];
  return [
    {
      capabilities,
      ...(driver !== undefined && { driver }),
      ...(count !== undefined && { count }),
      ...(ids.length > 0 && { ids }),
      ...(options.length > 0 && { options: Object.fromEntries(options) }),
    },
  ];
}

/** Undefined means all devices. */
function compileCount(request: Section): number | undefined {
  const text = request.text("count")?.toLowerCase() ?? "all";
  if (text === "all" || text === "-1") return undefined;
  const count = readInteger(text, { minimum: 0, maximum: 1_024 });
  if (count === undefined) request.reject("count", "`all`, or a whole number up to 1024");
  return count;
}

const resourceExample = "`discrete_resource_spec: {kind: gpu, value: 1}`";

function compileResource(entry: Section): GenericResource[] {
  const resource = entry.child("discrete_resource_spec");
  if (!resource?.has("kind") || !resource.has("value")) {
    const message = "an entry of `generic_resources` needs a `kind` and a `value`";
    entry.diagnostics.problem(entry.position, message, `write ${resourceExample}`);
    return [];
  }
  const [kind, count = 0] = [resource.text("kind"), resource.integer("value")];
  return kind === undefined || count === 0 ? [] : [{ kind, count }];
}
