import type { Figures, LiveService } from "../../api/index.ts";
import {
  imageText,
  isServiceTroubled,
  latencyText,
  percentText,
  rateText,
  searched,
  serviceState,
} from "../../views/index.ts";
import { usePage } from "../page.ts";
import { Age, Link, Name } from "./bits.tsx";
import { legend, ServiceMarks } from "./marks.tsx";
import { narrowed, Table, usageColumns } from "./table.tsx";

export function ServiceTable({ services }: { readonly services: readonly LiveService[] }) {
  const { live, figures, screen } = usePage();
  const figuresOf = ({ id }: LiveService) => figures.get().of(`service/${id}`);
  // That of a job names the day of its next run, until this is near.
  const noteOf = (service: LiveService) => serviceState(service, live.now()).note.text;
  const rows = narrowed(services, screen.get(), {
    textOf: searched.service,
    isTroubled: (service) => isServiceTroubled(service, live.mirror),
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
            title: "Tasks",
            cell: (service) => (
              <>
                <ServiceMarks service={service} />
                <Failed figures={figuresOf(service)} isNote />
              </>
            ),
          },
          {
            ...{ title: "Image", class: "text wide quiet" },
            cell: ({ image }) => <code title={image}>{lastPart(imageText(image))}</code>,
          },
          {
            ...{ title: "Reached at", class: "text widest quiet" },
            cell: ({ endpoints }) => endpoints.join(" ").replaceAll(/https?:\/\//g, ""),
          },
          {
            ...{ title: "Req/s", class: "figure roomy" },
            cell: (service) => rateText(figuresOf(service)?.requestsPerSecond),
          },
          {
            ...{ title: "Failed", class: "figure roomy" },
            cell: (service) => <Failed figures={figuresOf(service)} />,
          },
          {
            ...{ title: "p95", class: "figure widest" },
            cell: (service) => latencyText(figuresOf(service)?.p95Ms),
          },
          ...usageColumns(figuresOf),
          {
            ...{ title: "Changed", class: "figure roomy quiet" },
            cell: ({ updatedAt }) => <Age since={updatedAt} />,
          },
        ]}
      />
      {rows.length > 0 && legend}
    </>
  );
}

/** The end of an image's name says most, and a narrow column would cut it off. */
function lastPart(image: string): string {
  return image.slice(image.lastIndexOf("/") + 1);
}

/** In per cent; unknown without requests. */
export function failedShare(failures?: number | null, requests?: number | null): number | null {
  return requests && typeof failures === "number" ? (100 * failures) / requests : null;
}

/** As a note, it stands in for its column where that has no room, and only when it is bad. */
function Failed(props: { readonly figures: Figures | undefined; readonly isNote?: boolean }) {
  const { figures } = props;
  const share = failedShare(figures?.failuresPerSecond, figures?.requestsPerSecond);
  const isBad = (share ?? 0) >= 1;
  if (props.isNote)
    return (
      isBad && <span class="narrow failing broken">{percentText(share)} of requests fail</span>
    );
  return <span class={isBad ? "broken" : undefined}>{percentText(share)}</span>;
}
