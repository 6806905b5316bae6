// Validates probes and lifecycle hooks.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IProbe } from "kubernetes-models/v1/Probe";
import type { Findings } from "../../findings.ts";
import { checkPort } from "../../names.ts";
import { checkChoice, checkRange } from "./checks.ts";

export const probeFields = ["livenessProbe", "readinessProbe", "startupProbe"] as const;
const counters = [
  "initialDelaySeconds",
  "timeoutSeconds",
  "periodSeconds",
  "successThreshold",
  "failureThreshold",
] as const;

export function checkProbes(findings: Findings, path: string, container: IContainer): void {
  for (const field of probeFields) {
    const [at, probe] = [`${path}.${field}`, container[field]];
    if (!probe) continue;
    checkAction(
      findings,
      at,
      checkChoice(findings, at, probe, ["exec", "httpGet", "tcpSocket", "grpc"]),
    );
    for (const counter of counters) checkRange(findings, `${at}.${counter}`, probe[counter], 0);
    const { successThreshold, terminationGracePeriodSeconds: grace } = probe;
    if (field !== "readinessProbe" && successThreshold !== 1)
      findings.invalid(
        `${at}.successThreshold`,
        successThreshold,
        "use 1, except in a readiness probe",
      );
    if (field === "readinessProbe" && grace !== undefined)
      findings.invalid(
        `${at}.terminationGracePeriodSeconds`,
        grace,
        "remove it: a readiness probe stops no container",
      );
    else checkRange(findings, `${at}.terminationGracePeriodSeconds`, grace, 1);
  }
}

export function checkHooks(
  findings: Findings,
  path: string,
  { lifecycle }: IContainer,
  graceSeconds: number | undefined,
): void {
  for (const field of ["postStart", "preStop"] as const) {
    const [at, hook] = [`${path}.lifecycle.${field}`, lifecycle?.[field]];
    if (!hook) continue;
    const action = checkChoice(findings, at, hook, ["exec", "httpGet", "tcpSocket", "sleep"]);
    checkAction(findings, at, action);
    checkRange(findings, `${at}.sleep`, action.sleep?.seconds, 0, graceSeconds);
  }
}

function checkAction(
  findings: Findings,
  path: string,
  { exec, httpGet, tcpSocket, grpc }: IProbe,
): void {
  if (exec && !exec.command) findings.required(`${path}.exec.command`);
  for (const [field, action] of Object.entries({ httpGet, tcpSocket, grpc }))
    if (action) checkPort(findings, `${path}.${field}.port`, action.port);
  findings.oneOf(`${path}.httpGet.scheme`, httpGet?.scheme, ["HTTP", "HTTPS"]);
  for (const { name = "" } of httpGet?.httpHeaders ?? [])
    if (!/^[-A-Za-z0-9]+$/.test(name))
      findings.invalid(
        `${path}.httpGet.httpHeaders`,
        name,
        'use letters, digits and "-" in a header name',
      );
}
