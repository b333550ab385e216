import { CATALOG, useReplica } from "../api/reads";
import { Notice } from "../components/layout";
import { isPerson } from "../format";

/** For a rule that admits a person or group: where they would look like localhost to the application. */
export function PersonWarnings({ source, destination }: { source: string; destination: string }) {
  const applies = isPerson(source) && !!destination;
  const { data, error } = useReplica<string[]>(applies && "mesh/person-warnings", CATALOG, { destination });
  if (!applies) return null;
  const warnings = error
    ? [`cannot check whether people will look like localhost to ${destination}: ${error.message}`]
    : (data ?? []);
  return (
    <>
      {warnings.map((text) => (
        <Notice key={text} tone="warn">
          {text.charAt(0).toUpperCase() + text.slice(1)}
        </Notice>
      ))}
    </>
  );
}
