// Serializes objects in the form that a client accepts: whole, as metadata, or as a table.

import { ageColumn, nameColumn } from "../columns.ts";
import { apiVersionOf, type KubeObject } from "../object.ts";
import type { Entry } from "../projection/kind-cache.ts";
import { StatusError } from "../status.ts";
import type { ApiRequest, Operation } from "./request.ts";

export type Format = {
  /** Whether it shows the content that `StoredKind.load` adds. */
  readonly hasContent: boolean;
  /** The start of a list, which continues with its items and ends with `]}`. */
  listStart(version: string): string;
  item(entry: Entry): string;
  single(entry: Entry): string;
};

const metaVersion = "meta.k8s.io/v1";
const serialized = new WeakMap<KubeObject, string>();

export function negotiateFormat(operation: Operation): Format {
  for (const form of listAcceptedForms(operation)) {
    if (form === "") return objectFormat(operation);
    if (form === "Table") return tableFormat(operation);
    if (form.startsWith("PartialObjectMetadata")) return metadataFormat;
  }
  throw notAcceptable(operation);
}

/** For a review, which has no other form. A client that asks for protobuf also reads JSON. */
export function requirePlainJson(request: ApiRequest): void {
  const forms = listAcceptedForms(request);
  if (forms.length > 0 && !forms.includes("")) throw notAcceptable(request);
}

/** The `as` parameter of each JSON type that the client accepts. Empty for whole objects. */
function listAcceptedForms(request: ApiRequest): readonly string[] {
  return (request.header("accept") || "*/*").split(",").flatMap((offer) => {
    const [type = "", ...parameters] = offer.split(";").map((part) => part.trim());
    if (!["application/json", "application/*", "*/*"].includes(type)) return [];
    const form = parameters.find((each) => each.startsWith("as="))?.slice("as=".length);
    if (form === undefined) return [""];
    return parameters.includes("v=v1") ? [form] : [];
  });
}

function notAcceptable(request: ApiRequest): StatusError {
  const message = `Cannot respond with ${request.header("accept")}. Accept application/json.`;
  return new StatusError("NotAcceptable", message);
}

function openList(head: object, resourceVersion: string, field = "items"): string {
  return `${JSON.stringify({ ...head, metadata: { resourceVersion } }).slice(0, -1)},"${field}":[`;
}

function objectFormat({ resource }: Operation): Format {
  const head = { kind: `${resource.kind}List`, apiVersion: apiVersionOf(resource) };
  const item = ({ object }: Entry) =>
    serialized.getOrInsertComputed(object, () => JSON.stringify(object));
  return { hasContent: true, listStart: (version) => openList(head, version), item, single: item };
}

function toMetadata({ metadata }: KubeObject) {
  return { kind: "PartialObjectMetadata", apiVersion: metaVersion, metadata };
}

const metadataFormat: Format = {
  // Annotations are part of the content.
  hasContent: true,
  listStart: (version) =>
    openList({ kind: "PartialObjectMetadataList", apiVersion: metaVersion }, version),
  item: ({ object }) => JSON.stringify(toMetadata(object)),
  single: ({ object }) => JSON.stringify(toMetadata(object)),
};

function tableFormat({ resource, query, backend }: Operation): Format {
  const { columns = [nameColumn, ageColumn] } = resource;
  const include = query.get("includeObject") ?? "Metadata";
  const columnDefinitions = columns.map(({ name, isWide }) => ({
    name,
    type: "string",
    format: name === "Name" ? "name" : "",
    description: "",
    priority: isWide ? 1 : 0,
  }));
  const listStart = (version = "") =>
    openList({ kind: "Table", apiVersion: metaVersion, columnDefinitions }, version, "rows");
  const item = ({ object, stored }: Entry) => {
    const context = { nowMs: backend.clock.now(), stored };
    return JSON.stringify({
      cells: columns.map((column) => column.cell(object, context)),
      ...(include !== "None" && { object: include === "Object" ? object : toMetadata(object) }),
    });
  };
  const single = (entry: Entry) =>
    `${listStart(entry.object.metadata?.resourceVersion)}${item(entry)}]}`;
  return { hasContent: include === "Object", listStart, item, single };
}
