// The list screens for services and namespaces.

import type { LiveService } from "../../../api/contract/index.ts";
import { pluralize } from "../../../lib/index.ts";
import {
  ageText,
  cpuUseText,
  type FigureIndex,
  imageText,
  isServiceTroubled,
  marksOf,
  namespaceRows,
  rateText,
  searched,
  serviceState,
  sizeText,
} from "../../model/index.ts";
import { marksLine, severityMark } from "../glyphs.ts";
import { blank, type Line, quiet, said, span } from "../line.ts";
import { leadsTo, offersOfService } from "../offers.ts";
import type { Row, Sheet } from "../sheet.ts";
import { table } from "../table.ts";
import type { Scene } from "../visit.ts";

export function keptServices(
  all: readonly LiveService[],
  figures: FigureIndex,
  { visit, mirror }: Scene,
) {
  return visit.kept(
    all,
    (service) => searched.service(service, mirror),
    (service) => isServiceTroubled(service, mirror, figures),
  );
}

/** `■✗◌ 1 of 3` */
export function tasksLine(service: LiveService, { mirror, nowMs }: Scene, room?: number): Line {
  const { count } = serviceState(service, mirror, nowMs);
  return [...marksLine(marksOf(service, mirror), room), blank(1), said(count)];
}

export function serviceRows(
  services: readonly LiveService[],
  figures: FigureIndex,
  scene: Scene,
): readonly Row[] {
  const { mirror, nowMs, visit, width } = scene;
  const of = ({ id }: LiveService) => figures.of(`service/${id}`);
  const name = ({ id, namespace, name }: LiveService): Line => {
    const [worst] = mirror.attentionOf(`service/${id}`);
    return [worst ? severityMark(worst.severity) : blank(1), quiet(` ${namespace}/`), span(name)];
  };
  const requests = (service: LiveService): Line => {
    const rate = of(service)?.requestsPerSecond ?? null;
    const tone = figures.failing.has(service.id) ? "broken" : "plain";
    return rate === null ? [] : [span(rateText(rate), tone)];
  };
  const state = (service: LiveService): Line => {
    const { note } = serviceState(service, mirror, nowMs);
    const failing = figures.failing.get(service.id);
    if (failing === undefined) return [said(note)];
    return [said(note), span(note.text && ", "), span(failing, "broken")];
  };
  return table(visit.sorted(services, of), {
    width,
    widths: visit.widthsOf("services"),
    columns: [
      { heading: "  SERVICE", cell: name },
      { heading: "TASKS", cell: (each) => tasksLine(each, scene, width < 100 ? 8 : 16) },
      { heading: "STATE", least: 20, cell: state },
      { heading: "IMAGE", spare: 3, least: 20, cell: ({ image }) => [span(imageText(image))] },
      {
        heading: "ENDPOINTS",
        spare: 2,
        least: 16,
        cell: (each) => [quiet(each.endpoints.join(" "))],
      },
      { heading: "REQ/S", spare: 4, side: "right", cell: requests },
      {
        heading: "CPU",
        spare: 6,
        side: "right",
        cell: (each) => [span(cpuUseText(of(each)?.cpuMillis))],
      },
      {
        heading: "MEMORY",
        spare: 5,
        side: "right",
        cell: (each) => [span(sizeText(of(each)?.memoryBytes))],
      },
      {
        heading: "UPDATED",
        spare: 1,
        side: "right",
        cell: (each) => [quiet(ageText(each.updatedAt, nowMs))],
      },
    ],
    about: ({ id }) => ({
      key: `service ${id}`,
      logs: id,
      offers: () => offersOfService(id, mirror),
    }),
  });
}

export function servicesSheet(namespace: string | undefined, scene: Scene): Sheet {
  const all = scene.mirror.services.all.filter(
    (each) => each.namespace === (namespace ?? each.namespace),
  );
  const figures = scene.visit.feeds.figures({ of: ["services"], namespace });
  const shown = keptServices(all, figures, scene);
  return {
    rows: serviceRows(shown, figures, scene),
    count: { shown: shown.length, all: all.length },
  };
}

export function namespacesSheet({ mirror, visit, width }: Scene): Sheet {
  const all = namespaceRows(mirror);
  const shown = visit.kept(
    all,
    ({ id }) => id,
    ({ needs }) => needs.length > 0,
  );
  const rows = table(shown, {
    width,
    widths: visit.widthsOf("namespaces"),
    columns: [
      { heading: "NAMESPACE", cell: ({ id }) => [span(id)] },
      {
        heading: "SERVICES",
        side: "right",
        cell: ({ services }) => [span(String(services.length))],
      },
      {
        heading: "TASKS",
        side: "right",
        cell: (each) => [span(`${each.running} of ${each.desired}`)],
      },
      {
        heading: "ALERTS",
        cell: ({ needs }) =>
          needs[0] ? [span(pluralize(needs.length, "alert"), needs[0].severity)] : [],
      },
    ],
    about: ({ id: namespace }) => ({
      key: namespace,
      offers: () => [
        leadsTo("open", { kind: "services", namespace }),
        leadsTo("logs", { kind: "logs", objects: [], namespace }),
      ],
    }),
  });
  return { rows, count: { shown: shown.length, all: all.length } };
}
