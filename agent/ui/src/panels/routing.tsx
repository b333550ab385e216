import { POLICY, useEntries, useReplica } from "../api/reads";
import type { Chain, Splitter } from "../api/types";
import { Card, Loaded } from "../components/layout";
import { Table } from "../components/table";
import { Ago, ServiceLink, Status } from "../components/text";
import { matchText, percent } from "../format";
import { href } from "../router";

function Target({ chain, id }: { chain: Chain; id: string }) {
  const target = chain.Targets[id];
  return (
    <>
      <ServiceLink name={target?.Service ?? id} />
      {target?.ServiceSubset && <span class="tag">{target.ServiceSubset}</span>}
      <code class="muted">{target?.Subset?.Filter}</code>
    </>
  );
}

function ChainNode({ chain, id }: { chain: Chain; id: string }) {
  const { Routes, Splits, Resolver } = chain.Nodes[id] ?? {};
  if (Resolver)
    return (
      <span class="inline">
        <Target chain={chain} id={Resolver.Target} />
        {Resolver.Failover?.Targets.map((next) => (
          <span key={next} class="inline">
            fails over to <Target chain={chain} id={next} />
          </span>
        ))}
      </span>
    );
  return (
    <ul class="branches">
      {Routes?.map((each, i) => (
        <li key={i}>
          <code class="match">{matchText(each.Definition.Match?.HTTP)}</code>→
          <ChainNode chain={chain} id={each.NextNode} />
        </li>
      ))}
      {Splits?.map((split, i) => (
        <li key={i}>
          <span class="meter">
            <span style={{ width: `${split.Weight}%` }} />
          </span>
          <strong class="weight">{percent(split.Weight / 100)}</strong>
          <ChainNode chain={chain} id={split.NextNode} />
        </li>
      ))}
    </ul>
  );
}

export function Routing({ service }: { service: string }) {
  const result = useReplica<{ Chain: Chain }>(`discovery-chain/${encodeURIComponent(service)}`, POLICY);
  const entries = useEntries().data?.filter((entry) => entry.Name === service);
  const canary = useReplica<Splitter[]>("config/service-splitter", POLICY).data?.find(
    (entry) => entry.Name === service,
  )?.CanaryStatus;
  return (
    <>
      <Card
        title="Routes"
        note="The first match applies"
        actions={entries?.map(({ Kind }) => (
          <a key={Kind} class="button small" href={href("config", { kind: Kind, name: service })}>
            {Kind}
          </a>
        ))}
      >
        <Loaded result={result}>
          {({ Chain: chain }) => (
            <div class="padded inline">
              <span class="match">{chain.Protocol.toUpperCase()} traffic</span>→
              <ChainNode chain={chain} id={chain.StartNode} />
            </div>
          )}
        </Loaded>
      </Card>
      {canary && (
        <Card
          title="Canary"
          note={`Receives ${percent(canary.Weight / 100)} of requests`}
          actions={<Status state={canary.State} />}
        >
          <Table
            label="Canary steps"
            rows={canary.History.toReversed()}
            columns={[
              { title: "Time", width: 120, cell: (step) => <Ago time={step.At} /> },
              { title: "Weight", width: 90, cell: (step) => percent(step.Weight / 100) },
              { title: "Reason", cell: (step) => step.Reason },
            ]}
          />
        </Card>
      )}
    </>
  );
}
