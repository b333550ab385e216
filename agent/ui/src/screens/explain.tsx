import { aboutPair } from "../api/problems";
import { useFlows } from "../api/reads";
import { ParamForm } from "../components/controls";
import { Card, Empty, Loaded, Page } from "../components/layout";
import { meshctl } from "../format";
import { Explanation } from "../panels/explanation";
import { FlowTable, OmittedFlows } from "../panels/flows";
import { RelatedProblems } from "../panels/problems";
import { useParams } from "../router";

function RecentCalls() {
  const flows = useFlows({ since: "1h" });
  return (
    <Card title="Recent calls" note="Enter a source and destination, or pick a call from the last hour">
      <OmittedFlows total={flows.data?.LeftOut} />
      <Loaded result={flows}>
        {({ Flows }) => <FlowTable flows={Flows} empty={<Empty title="No calls were recorded" />} />}
      </Loaded>
    </Card>
  );
}

export function ExplainScreen() {
  const params = useParams();
  const { source, destination, header, node } = params;
  const isHttp = params.method ?? params.path ?? header;
  const method = isHttp && (params.method ?? "GET");
  const path = isHttp && (params.path ?? "/");
  return (
    <Page
      title="Explain"
      note="How the mesh routes and authorizes a call"
      command={meshctl("explain", [source ?? "SOURCE", destination ?? "DESTINATION", method, path], {
        header,
        node,
      })}
    >
      <ParamForm
        submit="Explain"
        fields={{
          source: {
            label: "Source",
            suggest: "services",
            required: true,
            placeholder: "Service, node/NAME or person/NAME",
          },
          destination: { label: "Destination", suggest: "services", required: true, placeholder: "Service" },
          method: {
            label: "Method",
            suggest: ["GET", "POST", "PUT", "PATCH", "DELETE"],
            placeholder: "Optional",
          },
          path: { label: "Path", placeholder: "Optional" },
          header: { label: "Header", placeholder: "NAME:VALUE" },
          node: { label: "Node", suggest: "nodes", placeholder: "The source's node" },
        }}
      />
      {source && destination ? (
        <>
          <RelatedProblems about={aboutPair({ Source: source, Destination: destination })} />
          <div class="card">
            <Explanation call={{ source, destination, method, path, header }} node={node} />
          </div>
        </>
      ) : (
        <RecentCalls />
      )}
    </Page>
  );
}
