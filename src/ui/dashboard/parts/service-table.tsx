// The table of services, with their status, traffic and resource usage.

import type { LiveService, MetricValues } from "../../../api/contract/index.ts";
import {
  failedShare,
  imageText,
  isServiceTroubled,
  latencyText,
  percentText,
  rateText,
  searched,
  serviceState,
} from "../../model/index.ts";
import { usePage } from "../page.ts";
import { Age, Link, Name } from "./bits.tsx";
import { legend, ServiceMarks } from "./marks.tsx";
import { narrowed, Table, usageColumns } from "./table.tsx";

export function ServiceTable({ services }: { readonly services: readonly LiveService[] }) {
  const { live, figures, screen } = usePage();
  const figuresOf = ({ id }: LiveService) => figures.get().of(`service/${id}`);
  const { failing } = figures.get();
  // A job's note depends on the time: it includes the date until the next run is near.
  const noteOf = (service: LiveService) => serviceState(service, live.mirror, live.now()).note.text;
  const rows = narrowed(services, screen.get(), {
    textOf: (service) => searched.service(service, live.mirror),
    isTroubled: (service) => isServiceTroubled(service, live.mirror, figures.get()),
    figuresOf,
  });
  return (
    <>
      <Table
        label="Services"
        rows={rows}
        besideOf={(service) => [figuresOf(service), noteOf(service)]}
        columns={[
          {
            ...{ title: "Name", class: "name", order: "name" },
            cell: ({ id }) => (
              <Link to={{ kind: "service", service: id }}>
                <Name of={id} />
              </Link>
            ),
          },
          {
            ...{ title: "Tasks", class: "task-status" },
            cell: (service) => (
              <>
                <ServiceMarks service={service} />
                {/* Replaces the "Failed" column on narrow screens. */}
                {failing.has(service.id) && (
                  <span class="narrow failing broken">{failing.get(service.id)}</span>
                )}
              </>
            ),
          },
          {
            ...{ title: "Image", class: "text wide quiet" },
            cell: ({ image }) => <code title={image}>{lastPart(imageText(image))}</code>,
          },
          {
            ...{ title: "Endpoints", class: "text widest quiet" },
            cell: ({ endpoints }) => endpoints.join(" ").replaceAll(/https?:\/\//g, ""),
          },
          {
            ...{ title: "Req/s", class: "numeric medium" },
            cell: (service) => rateText(figuresOf(service)?.requestsPerSecond),
          },
          {
            ...{ title: "Failed", class: "numeric medium" },
            cell: (service) => (
              <span class={failing.has(service.id) ? "broken" : undefined}>
                {failedText(figuresOf(service))}
              </span>
            ),
          },
          {
            ...{ title: "p95", class: "numeric widest" },
            cell: (service) => latencyText(figuresOf(service)?.p95Ms),
          },
          ...usageColumns(figuresOf),
          {
            ...{ title: "Updated", class: "numeric medium quiet" },
            cell: ({ updatedAt }) => <Age since={updatedAt} />,
          },
        ]}
      />
      {rows.length > 0 && legend}
    </>
  );
}

function failedText(figures: MetricValues | undefined): string {
  return percentText(failedShare(figures?.failuresPerSecond, figures?.requestsPerSecond));
}

/** Keeps the last path segment of an image, which a narrow column would cut off. */
function lastPart(image: string): string {
  return image.slice(image.lastIndexOf("/") + 1);
}
