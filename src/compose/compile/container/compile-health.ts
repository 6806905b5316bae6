import { readPort } from "../../../model/spec/scalars.ts";
import type { HealthCheckSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import { splitPort } from "../network/compile-ports.ts";

/** Compiles a service's `healthcheck` or `x-healthcheck`, with Docker's defaults. */
export function compileHealthCheck(
  service: Section,
  diagnostics: Diagnostics,
): Pick<TaskTemplate, "healthCheck" | "imageHealthTiming" | "isHealthCheckDisabled"> {
  const commandCheck = service.child("healthcheck");
  const networkCheck = service.child("x-healthcheck");
  if (commandCheck !== undefined && networkCheck !== undefined) {
    diagnostics.problem(
      networkCheck.position,
      "`healthcheck` and `x-healthcheck` cannot both be set",
      "keep the one that best shows whether the service works",
    );
  }
  const timing = (section: Section) => ({
    intervalMs: section.durationMs("interval") ?? 30_000,
    timeoutMs: section.durationMs("timeout") ?? 30_000,
    retries: section.integer("retries") ?? 3,
    startPeriodMs: section.durationMs("start_period") ?? 0,
    startIntervalMs: section.durationMs("start_interval") ?? 5_000,
  });
  if (networkCheck !== undefined) {
    const rest = {
      ...timing(networkCheck),
      ...keepUnhealthyField(networkCheck.boolean("keep-unhealthy")),
    };
    const test = compileNetworkTest(networkCheck, diagnostics);
    return test === undefined ? {} : { healthCheck: { test, ...rest } };
  }
  if (commandCheck === undefined) return {};
  if (commandCheck.tree("test") === undefined && commandCheck.boolean("disable") !== true) {
    return compileImageTiming(commandCheck, diagnostics);
  }
  const rest = {
    ...timing(commandCheck),
    ...keepUnhealthyField(commandCheck.boolean("x-keep-unhealthy")),
  };
  const test = compileCommandTest(commandCheck, diagnostics);
  if (test === "none") return { isHealthCheckDisabled: true };
  return test === undefined ? {} : { healthCheck: { test, ...rest } };
}

/** Without a `test`, the engine runs the image's health check, and only its timing can be set. */
function compileImageTiming(
  section: Section,
  diagnostics: Diagnostics,
): Pick<TaskTemplate, "imageHealthTiming"> {
  for (const key of ["start_interval", "x-keep-unhealthy"]) {
    if (!section.has(key)) continue;
    diagnostics[key === "start_interval" ? "notice" : "problem"](
      section.positionOf(key),
      `\`${key}\` has no effect on an image's built-in health check`,
      "add a `test`, or remove this key",
    );
  }
  const timing = {
    intervalMs: section.durationMs("interval"),
    timeoutMs: section.durationMs("timeout"),
    retries: section.integer("retries"),
    startPeriodMs: section.durationMs("start_period") || undefined,
  };
  const declared = Object.fromEntries(
    Object.entries(timing).filter(([, each]) => each !== undefined),
  );
  return Object.keys(declared).length === 0 ? {} : { imageHealthTiming: declared };
}

function keepUnhealthyField(isKept: boolean | undefined): Pick<HealthCheckSpec, "keepUnhealthy"> {
  return isKept === true ? { keepUnhealthy: true } : {};
}

type Test = HealthCheckSpec["test"];

function compileCommandTest(section: Section, diagnostics: Diagnostics): Test | "none" | undefined {
  const isDisabled = section.boolean("disable") ?? false;
  const tree = section.tree("test");
  if (tree === undefined) return "none";
  if (tree.kind === "scalar" && tree.type === "text" && tree.text !== "") {
    return isDisabled ? "none" : shellTest(tree.text);
  }
  const words = section.texts("test").map((word) => word.text);
  const [kind, ...argv] = words;
  if (kind === "NONE" || isDisabled) return "none";
  if (kind === "CMD" && argv.length > 0) return { kind: "command", argv };
  const [line, ...others] = argv;
  if (kind === "CMD-SHELL" && line !== undefined) {
    if (others.length > 0) {
      const message = `the shell runs only \`${excerpt(line)}\`; the remaining items become \`$0\` and so on`;
      diagnostics.notice(tree.position, message, "write the command as one string, or use `CMD`");
    }
    return { kind: "command", argv: ["/bin/sh", "-c", ...argv] };
  }
  diagnostics.problem(
    tree.position,
    "`healthcheck.test` has no valid command",
    'write a shell command, `["CMD", program, argument…]`, `["CMD-SHELL", line]` or `["NONE"]`',
  );
  return undefined;
}

function shellTest(line: string): Test {
  return { kind: "command", argv: ["/bin/sh", "-c", line] };
}

/** Matches a Host header: a name or an address, with an optional port. */
const hostPattern = /^(?:[a-z0-9_](?:[a-z0-9._-]*[a-z0-9_])?|\[[0-9a-f:.]+\])(?::\d{1,5})?$/i;

function compileNetworkTest(section: Section, diagnostics: Diagnostics): Test | undefined {
  const http = section.text("http");
  const tcp = section.text("tcp");
  if (section.has("http") === section.has("tcp")) {
    const message = "`x-healthcheck` needs either `http` or `tcp`";
    diagnostics.problem(section.position, message, 'write for example `http: ":8080/healthz"`');
    return undefined;
  }
  if (tcp !== undefined) {
    if (section.has("host")) {
      const message = "`host` has no effect on a `tcp` check";
      diagnostics.notice(section.positionOf("host"), message, "remove it, or use `http`");
    }
    const port = readPort(tcp.replace(/^:/, ""));
    if (port === undefined) section.reject("tcp", "a port such as `:5432`");
    return port === undefined ? undefined : { kind: "tcp", port };
  }
  if (http === undefined) return undefined;
  const slash = http.indexOf("/");
  const address = slash < 0 ? http : http.slice(0, slash);
  const path = slash < 0 ? "/" : http.slice(slash);
  const { before, port } = splitPort(address.includes(":") ? address : `:${address}`);
  if (port === undefined || before !== "" || !/^\/[\x21-\x7e]*$/.test(path)) {
    section.reject("http", "a port and a path such as `:8080/healthz`");
    return undefined;
  }
  const host = section.text("host");
  if (host !== undefined && !hostPattern.test(host)) {
    section.reject("host", "a host name such as `shop.example.com`");
    return undefined;
  }
  return { kind: "http", port, path, ...(host === undefined ? {} : { host }) };
}
