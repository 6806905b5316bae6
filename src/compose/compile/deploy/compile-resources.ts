import type { ResourceAmounts, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { compileDeviceRequests } from "./compile-device-requests.ts";

type Resources = Pick<
  TaskTemplate,
  "limits" | "reservations" | "deviceRequests" | "genericResources"
>;

/** Compiles `deploy.resources` and its short forms `cpus`, `mem_limit` and `mem_reservation`. */
export function compileResources(
  service: Section,
  deploy: Section | undefined,
  diagnostics: Diagnostics,
): Resources {
  const resources = deploy?.child("resources");
  const limits = resources?.child("limits");
  const reservations = resources?.child("reservations");

  const mergeForms = (
    long: number | undefined,
    short: { readonly key: string; readonly value: number | undefined },
  ) => {
    if (long !== undefined && short.value !== undefined && long !== short.value) {
      const message = `\`${short.key}\` conflicts with \`deploy.resources\``;
      diagnostics.problem(service.positionOf(short.key), message, "keep one of them");
    }
    return long ?? short.value;
  };
  const result: Resources = {
    limits: amounts(
      mergeForms(limits?.cpuMillis("cpus"), { key: "cpus", value: service.cpuMillis("cpus") }),
      mergeForms(limits?.bytes("memory"), { key: "mem_limit", value: service.bytes("mem_limit") }),
    ),
    reservations: amounts(
      reservations?.cpuMillis("cpus"),
      mergeForms(reservations?.bytes("memory"), {
        key: "mem_reservation",
        value: service.bytes("mem_reservation"),
      }),
    ),
  };
  checkReservations(result, reservations ?? service, diagnostics);
  return { ...result, ...compileDeviceRequests(service, reservations) };
}

/** A reservation above the limit could never be used, so it must be a mistake. */
function checkReservations(resources: Resources, at: Section, diagnostics: Diagnostics): void {
  const { limits, reservations } = resources;
  for (const [key, word] of [
    ["cpuMillis", "CPUs"],
    ["memoryBytes", "bytes of memory"],
  ] as const) {
    const limit = limits[key];
    const reserved = reservations[key];
    if (limit !== undefined && reserved !== undefined && reserved > limit) {
      diagnostics.problem(
        at.position,
        `more ${word} are reserved than the limit allows`,
        "raise the limit, or reserve less",
      );
    }
  }
}

function amounts(cpuMillis: number | undefined, memoryBytes: number | undefined): ResourceAmounts {
  return {
    ...(cpuMillis !== undefined && { cpuMillis }),
    ...(memoryBytes !== undefined && { memoryBytes }),
  };
}
