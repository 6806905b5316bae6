// The detail screen of a service.

import type { LiveService } from "../../../api/contract/index.ts";
import { ageText, imageText, mostMarks, needsOf, serviceState } from "../../model/index.ts";
import { blank, bold, quiet, said, span } from "../line.ts";
import { offersOfService } from "../offers.ts";
import { facts, gap, type Row, row, type Sheet, section } from "../sheet.ts";
import type { Scene } from "../visit.ts";
import { attentionRows } from "./attention.ts";
import { beside } from "./beside.ts";
import { chartRows } from "./charts.ts";
import { latelyRows } from "./events.ts";
import { briefHistory } from "./history.ts";
import { lastLines } from "./logs.ts";
import { tasksLine } from "./services.ts";
import { taskRows } from "./tasks.ts";

export function serviceSheet(service: LiveService, whole: Scene): Sheet {
  const { mirror, visit } = whole;
  const { id, namespace, name, updatedAt } = service;
  const tasks = mirror.tasksOf(id);
  const main = (scene: Scene): Sheet => {
    const figures = visit.feeds.figures({ of: ["tasks", "services"], namespace, service: name });
    const { rows, count } = taskRows({ services: [service], tasks }, figures, scene);
    const needs = attentionRows(needsOf(id, mirror), scene);
    const history = visit.feeds.history(`service/${id}`);
    // Each task needs its own stream, so a large service shows logs only on request.
    const isFew = tasks.length <= mostMarks;
    return {
      rows: [
        ...headRows(service, scene),
        ...(needs.length > 0 ? [gap, ...needs] : []),
        ...(rows.length > 0 ? [gap, ...rows] : []),
        ...chartRows(history, {
          width: scene.width,
          changedAt: updatedAt,
          now: figures.of(`service/${id}`) ?? {},
        }),
        ...section(
          "Recent logs",
          isFew ? lastLines({ kind: "logs", objects: [id] }, 6, scene) : [],
        ),
      ],
      offers: offersOfService(id, mirror),
      count,
    };
  };
  return beside(whole, main, (scene) => [
    ...section("Revisions", briefHistory(service, scene)),
    ...section("Recent events", latelyRows(id, scene)),
  ]);
}

function headRows(service: LiveService, scene: Scene): readonly Row[] {
  const { id, revision, image, endpoints, updatedAt } = service;
  const { note } = serviceState(service, scene.mirror, scene.nowMs);
  return [
    {
      ...row(bold(id), blank(2), ...tasksLine(service, scene), blank(2), said(note)),
      key: "service",
    },
    ...facts(
      [
        ["revision", span(`${revision}, ${imageText(image)}`)],
        ["endpoints", endpoints.join("  ")],
        ["updated", quiet(`${ageText(updatedAt, scene.nowMs)} ago`)],
      ],
      scene.width,
    ),
  ];
}
