// Repairs upstream response heads that are non-conforming but unambiguous.

import { responseFieldsMax } from "./header-fields.ts";
import { parseResponseHead, responseHeadMaxBytes } from "./http-head.ts";
import { protectedFields } from "./known-fields.ts";

type RepairResult =
  | { readonly kind: "incomplete" }
  | { readonly kind: "repaired"; readonly bytes: Buffer }
  /** `fault` never quotes a header value, since clients and logs see it. */
  | { readonly kind: "broken"; readonly fault: string };

type Field = { readonly name: string; readonly value: string };

const token = /^[\w!#$%&'*+.^`|~-]+$/;
const fieldText = /^[\t -~\x80-\xff]*$/;
const statusLine = /^(HTTP\/1\.[01]) +([1-9]\d\d)(?: ([\t -~\x80-\xff]*))?$/;
const rewritten = new Set(["content-length", "transfer-encoding", "connection"]);

/**
 * Rewrites a head that the strict parser rejected, if it has only one interpretation. The proxy
 * then parses exactly the bytes that the client will receive.
 */
export function repairResponse(response: Buffer): RepairResult {
  const text = response.toString("latin1", 0, responseHeadMaxBytes);
  const start = /^[\r\n]*/.exec(text)?.[0].length ?? 0;
  if (!"HTTP/1.".startsWith(text.slice(start, start + 7))) {
    return broken("it does not begin with HTTP/1.1 or HTTP/1.0");
  }
  const blankLine = /\r?\n\r?\n/.exec(text.slice(start));
  if (blankLine === null) {
    if (response.length < responseHeadMaxBytes) return { kind: "incomplete" };
    return broken(`its headers exceed ${responseHeadMaxBytes} bytes`);
  }
  const end = start + blankLine.index;
  return repairHead(text.slice(start, end), response.subarray(end + blankLine[0].length));
}

function repairHead(head: string, rest: Buffer): RepairResult {
  const [first = "", ...lines] = head.replaceAll(/\r?\n[ \t]+/g, " ").split(/\r?\n/);
  const [, version, status, reason = ""] = statusLine.exec(first) ?? [];
  if (version === undefined) return broken("its status line is malformed");
  const fields = lines.map(toField);
  const lengths = [...new Set(listValues(fields, "content-length"))];
  const codings = listValues(fields, "transfer-encoding").filter((coding) => coding !== "identity");
  const fault = validateFields(fields) ?? validateFraming(version, lengths, codings);
  if (fault !== undefined) return broken(fault);
  const options = listValues(fields, "connection").filter(
    (option) => token.test(option) && !protectedFields.has(option),
  );
  const repaired = [
    `${version} ${status} ${reason}`,
    ...fields
      .filter(({ name }) => !rewritten.has(name.toLowerCase()))
      .map(({ name, value }) => `${name}:${value}`),
    ...lengths.map((length) => `Content-Length: ${length}`),
    ...codings.map((coding) => `Transfer-Encoding: ${coding}`),
    ...(options.length > 0 ? [`Connection: ${options.join(", ")}`] : []),
    "\r\n",
  ];
  const bytes = Buffer.concat([Buffer.from(repaired.join("\r\n"), "latin1"), rest]);
  const isValid = parseResponseHead(bytes, 0, bytes.length).kind === "response";
  return isValid ? { kind: "repaired", bytes } : broken("its headers are too large");
}

function toField(line: string): Field {
  const colon = Math.max(0, line.indexOf(":"));
  return { name: line.slice(0, colon).trimEnd(), value: line.slice(colon + 1) };
}

function listValues(fields: readonly Field[], fieldName: string): readonly string[] {
  return fields
    .filter(({ name }) => name.toLowerCase() === fieldName)
    .flatMap(({ value }) => value.split(","))
    .map((item) => item.trim().toLowerCase());
}

function validateFields(fields: readonly Field[]): string | undefined {
  if (fields.length > responseFieldsMax) return `it has more than ${responseFieldsMax} headers`;
  for (const [index, { name, value }] of fields.entries()) {
    if (!token.test(name)) return `header ${index + 1} has an invalid name or no colon`;
    if (!fieldText.test(value))
      return `its ${name.slice(0, 64)} header contains a control character`;
  }
  return undefined;
}

function validateFraming(
  version: string,
  lengths: readonly string[],
  codings: readonly string[],
): string | undefined {
  if (lengths.some((length) => !/^\d{1,15}$/.test(length)))
    return "its Content-Length is not a number";
  if (lengths.length > 1) return "it has conflicting Content-Length values";
  if (codings.length === 0) return undefined;
  if (lengths.length > 0) return "it has both Content-Length and Transfer-Encoding";
  if (version === "HTTP/1.0") return "it has Transfer-Encoding in HTTP/1.0";
  return codings.join() === "chunked" ? undefined : "it has a Transfer-Encoding other than chunked";
}

function broken(fault: string): RepairResult {
  return { kind: "broken", fault };
}
