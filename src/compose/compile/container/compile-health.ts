import type { HealthCheckSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { readPort } from "../../../model/spec/values.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { shortened } from "../../schema/tree.ts";
import { splitPort } from "../network/compile-ports.ts";

/** The `healthcheck` or `x-healthcheck` of a service, with the defaults of Docker. */
export function compileHealthCheck(
  service: Section,
  diagnostics: Diagnostics,
): Pick<TaskTemplate, "healthCheck" | "imageHealthTiming" | "isHealthCheckDisabled"> {
  const inside = service.child("healthcheck");
  const daemon = service.child("x-healthcheck");
  if (inside !== undefined && daemon !== undefined) {
    diagnostics.problem(
      daemon.position,
      "`healthcheck` and `x-healthcheck` cannot both be there",
      "keep the one that tells best whether the service works",
    );
  }
  const timing = (section: Section) => ({
    intervalMs: section.durationMs("interval") ?? 30_000,
    timeoutMs: section.durationMs("timeout") ?? 30_000,
    retries: section.integer("retries") ?? 3,
    startPeriodMs: section.durationMs("start_period") ?? 0,
    startIntervalMs: section.durationMs("start_interval") ?? 5_000,
  });
  if (daemon !== undefined) {
    const rest = { ...timing(daemon), ...kept(daemon.boolean("keep-unhealthy")) };
    const test = daemonTest(daemon, diagnostics);
    return test === undefined ? {} : { healthCheck: { test, ...rest } };
  }
  if (inside === undefined) return {};
  if (inside.tree("test") === undefined && inside.boolean("disable") !== true) {
    return imageTiming(inside, diagnostics);
  }
  const rest = { ...timing(inside), ...kept(inside.boolean("x-keep-unhealthy")) };
  const test = insideTest(inside, diagnostics);
  if (test === "none") return { isHealthCheckDisabled: true };
  return test === undefined ? {} : { healthCheck: { test, ...rest } };
}

/** Without a `test` it is the engine that makes the check of the image, and does so its way. */
function imageTiming(
  section: Section,
  diagnostics: Diagnostics,
): Pick<TaskTemplate, "imageHealthTiming"> {
  for (const key of ["start_interval", "x-keep-unhealthy"]) {
    if (!section.has(key)) continue;
    diagnostics[key === "start_interval" ? "notice" : "problem"](
      section.positionOf(key),
      `\`${key}\` has no effect on the check of an image`,
      "write a `test` beside it, or leave it out",
    );
  }
  const timing = {
    intervalMs: section.durationMs("interval"),
    timeoutMs: section.durationMs("timeout"),
    retries: section.integer("retries"),
    startPeriodMs: section.durationMs("start_period") || undefined,
  };
  const said = Object.fromEntries(Object.entries(timing).filter(([, each]) => each !== undefined));
  return Object.keys(said).length === 0 ? {} : { imageHealthTiming: said };
}

function kept(isKept: boolean | undefined): Pick<HealthCheckSpec, "keepUnhealthy"> {
  return isKept === true ? { keepUnhealthy: true } : {};
}

type Test = HealthCheckSpec["test"];

function insideTest(section: Section, diagnostics: Diagnostics): Test | "none" | undefined {
  const isDisabled = section.boolean("disable") ?? false;
  const tree = section.tree("test");
  if (tree === undefined) return "none";
  if (tree.kind === "scalar" && tree.type === "text" && tree.text !== "") {
    return isDisabled ? "none" : shell(tree.text);
  }
  const words = section.texts("test").map((word) => word.text);
  const [kind, ...argv] = words;
  if (kind === "NONE" || isDisabled) return "none";
  if (kind === "CMD" && argv.length > 0) return { kind: "command", argv };
  const [line, ...others] = argv;
  if (kind === "CMD-SHELL" && line !== undefined) {
    if (others.length > 0) {
      const what = `the shell runs \`${shortened(line)}\` alone; the words behind it are \`$0\` and so on`;
      diagnostics.notice(tree.position, what, "write one line for the shell, or `CMD`");
    }
    return { kind: "command", argv: ["/bin/sh", "-c", ...argv] };
  }
  diagnostics.problem(
    tree.position,
    "`healthcheck.test` does not say what to run",
    'write a line for the shell, `["CMD", program, argument…]`, `["CMD-SHELL", line]` or `["NONE"]`',
  );
  return undefined;
}

function shell(line: string): Test {
  return { kind: "command", argv: ["/bin/sh", "-c", line] };
}

/** As it stands in the header of a request: a name or an address, and a port where it has one. */
const hostPattern = /^(?:[a-z0-9_](?:[a-z0-9._-]*[a-z0-9_])?|\[[0-9a-f:.]+\])(?::\d{1,5})?$/i;

function daemonTest(section: Section, diagnostics: Diagnostics): Test | undefined {
  const http = section.text("http");
  const tcp = section.text("tcp");
  if (section.has("http") === section.has("tcp")) {
    const what = "`x-healthcheck` needs either `http` or `tcp`";
    diagnostics.problem(section.position, what, 'write for example `http: ":8080/healthz"`');
    return undefined;
  }
  if (tcp !== undefined) {
    if (section.has("host")) {
      const what = "`host` has no effect on a check by `tcp`";
      diagnostics.notice(section.positionOf("host"), what, "leave it out, or check by `http`");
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
