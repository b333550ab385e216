import { useState } from "preact/hooks";
import { json, url } from "../api/client";
import { Field } from "../components/controls";
import { FormDialog } from "../components/dialog";
import { useDraftGuard } from "../components/draft";
import { PersonWarnings } from "./person-warnings";
import { UnknownName } from "./unknown-name";

export function GrantDialog(props: { source?: string; destination?: string }) {
  const [source, setSource] = useState(props.source ?? "");
  const [destination, setDestination] = useState(props.destination ?? "");
  const [lifetime, setLifetime] = useState("1h");
  const [reason, setReason] = useState("");
  useDraftGuard(source !== (props.source ?? "") || destination !== (props.destination ?? "") || !!reason);
  return (
    <FormDialog
      title="Grant temporary access"
      submit="Grant access"
      action={() =>
        json(url("mesh/grants", { source, destination }), {
          method: "PUT",
          body: { For: lifetime, Why: reason },
        })
      }
    >
      <div class="fields">
        <Field
          label="Source"
          required
          suggest="services"
          placeholder="Service or person/NAME"
          value={source}
          onChange={setSource}
        />
        <Field
          label="Destination"
          required
          suggest="services"
          value={destination}
          onChange={setDestination}
        />
        <Field label="Duration" required value={lifetime} onChange={setLifetime} />
      </div>
      <UnknownName name={source} onChange={setSource} />
      <UnknownName name={destination} onChange={setDestination} />
      <PersonWarnings source={source} destination={destination} />
      <Field label="Reason" required value={reason} onChange={setReason} />
    </FormDialog>
  );
}
