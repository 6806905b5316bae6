import {
  byName,
  computeTotals,
  firstServiceHint,
  hasNodeProblem,
  summarizeHealth,
} from "../../model/index.ts";
import { AlertList } from "../components/alert-list.tsx";
import { BriefEvents, pickNotableEvents } from "../components/event-list.tsx";
import { Heading } from "../components/heading.tsx";
import { MetricCharts, requestChart } from "../components/metric-charts.tsx";
import { NodeTable } from "../components/node-table.tsx";
import { CopyableCommand, Icon, Link, Section } from "../components/primitives.tsx";
import { ServiceTable } from "../components/service-table.tsx";
import { SourceList } from "../components/source-list.tsx";
import { StableHeight } from "../components/stable-height.tsx";
import { ListTools } from "../components/table.tsx";
import { useDashboard } from "../context.ts";
import { useLive, useThrottledLive } from "../hooks.ts";

const maxNodes = 10;
const maxBusiest = 4;
const maxFailing = 3;

/** The overview screen: cluster health as the title, then alerts, services, nodes and events. */
export function OverviewScreen() {
  const [alerts] = useLive(({ mirror }) => [mirror.alerts.all]);
  return (
    <>
      <HealthSummary />
      <AlertList alerts={alerts} />
      <div class="columns">
        <Services />
        <div class="column">
          <Nodes />
          <SourceList />
          <Section title="Recent events" beside={<Link to={{ kind: "events" }}>All events</Link>}>
            <StableHeight>
              <LatestEvents />
            </StableHeight>
          </Section>
        </div>
      </div>
    </>
  );
}

function HealthSummary() {
  const { live, metrics } = useDashboard();
  useLive(({ mirror }) => [mirror.services.all, mirror.nodes.all, mirror.alerts.all]);
  const { text, tone } = summarizeHealth(live, metrics.get());
  const failing = [...metrics.get().failing].slice(0, maxFailing);
  return (
    <Heading
      title={
        <>
          {tone !== "plain" && tone !== "quiet" && <Icon name={tone} />}
          {text}
        </>
      }
      line={
        <>
          {failing.map(([service, share]) => (
            <span key={service} class="alarm broken">
              <Link to={{ kind: "service", service }}>{service}</Link>: {share}
            </span>
          ))}
          {computeTotals(live.mirror).map(({ value, label }) => (
            <span key={label} class="total">
              <b>{value}</b> {label}
            </span>
          ))}
        </>
      }
    />
  );
}

function Services() {
  const [services] = useLive(({ mirror }) => [mirror.services.all]);
  if (services.length === 0) {
    return (
      <Section title="Services">
        <div class="first">
          <p>{firstServiceHint.text}</p>
          <CopyableCommand text={firstServiceHint.command} />
        </div>
      </Section>
    );
  }
  return (
    <div class="column">
      <Section title="Services" beside={<ListTools />}>
        <ServiceTable services={services} />
      </Section>
      <Busiest />
    </div>
  );
}

function Nodes() {
  const { mirror } = useDashboard().live;
  const [nodes] = useLive(() => [mirror.nodes.all]);
  if (nodes.length === 0) return null;
  // If not all nodes fit, those with problems are preferred. The order stays by name.
  const unhealthy = nodes.filter((node) => hasNodeProblem(node, mirror));
  const shown = new Set([...new Set([...unhealthy, ...nodes])].slice(0, maxNodes));
  const all = `All ${nodes.length > maxNodes ? nodes.length : "nodes"}`;
  return (
    <Section title="Nodes" beside={<Link to={{ kind: "nodes" }}>{all}</Link>}>
      <NodeTable nodes={nodes.filter((node) => shown.has(node))} />
    </Section>
  );
}

function LatestEvents() {
  return (
    <BriefEvents events={useThrottledLive(({ mirror }) => pickNotableEvents(mirror.events.all))} />
  );
}

/** Charts the busiest services, sorted by name so that the order is stable. */
function Busiest() {
  const { live, metrics } = useDashboard();
  const busiest = live.mirror.services.all
    .map(({ id }) => ({ id, rate: metrics.get().get(`service/${id}`)?.requestsPerSecond ?? 0 }))
    .filter(({ rate }) => rate > 0)
    .sort((a, b) => b.rate - a.rate)
    .slice(0, maxBusiest)
    .map(({ id }) => id)
    .sort(byName);
  if (busiest.length === 0) return null;
  return (
    <Section title="Busiest services, in requests per second">
      <div class="busiest">
        {busiest.map((id) => (
          <MetricCharts key={id} object={`service/${id}`} charts={requestChart(id)} />
        ))}
      </div>
    </Section>
  );
}
