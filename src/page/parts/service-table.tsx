import type { Figures, LiveService } from "../../api/index.ts";
import {
  ageText,
  imageText,
  isServiceTroubled,
  latencyText,
  marksOf,
  percentText,
  rateText,
  searched,
} from "../../views/index.ts";
import { usePage } from "../page.ts";
import { Link, Name } from "./bits.tsx";
import { legend, ServiceMarks } from "./marks.tsx";
import { narrowed, Table, usageColumns } from "./table.tsx";

export function ServiceTable({ services }: { readonly services: readonly LiveService[] }) {
  const { live, figures, screen } = usePage();
  const figuresOf = ({ id }: LiveService) => figures.get().of(`service/${id}`);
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
        stampOf={(it) =>
          `${marksOf(it, live.mirror.tasksOf(it.id))} ${ageText(it.updatedAt, live.now())}`
        }
        columns={[
          {
            ...{ title: "Name", class: "name", order: "name" },
            cell: ({ id }) => (
              <Link to={{ kind: "service", service: id }}>
                <Name of={id} />
              </Link>
            ),
          },
          { title: "Tasks", cell: (service) => <ServiceMarks service={service} /> },
          {
            ...{ title: "Image", class: "text wide quiet" },
            cell: ({ image }) => <code title={image}>{imageText(image)}</code>,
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
            cell: ({ updatedAt }) => ageText(updatedAt, live.now()),
          },
        ]}
      />
      {rows.length > 0 && legend}
    </>
  );
}

/** In per cent; unknown without requests. */
export function failedShare(failures?: number | null, requests?: number | null): number | null {
  return requests && typeof failures === "number" ? (100 * failures) / requests : null;
}

function Failed({ figures }: { readonly figures: Figures | undefined }) {
  const share = failedShare(figures?.failuresPerSecond, figures?.requestsPerSecond);
  return <span class={(share ?? 0) >= 1 ? "broken" : undefined}>{percentText(share)}</span>;
}
