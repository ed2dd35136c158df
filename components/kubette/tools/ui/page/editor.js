// YAML with the schema's help: what the field at the cursor means, and which fields there are. The API server judges it.

import { follow, lineOf } from "./commands.js";
import { Schema, keyOf, parentsOf, typeOfText } from "./schema.js";
import { ask, mayDropText, store, update } from "./store.js";
import * as codemirror from "./vendor/editor.js";
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { Line, Outcome } from "./widgets.js";

const NEW = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: hello\nspec:\n  containers:\n    - name: hello\n      image: nginx\n";

function makeView(parent, onHelp, onChange) {
  const documents = new Map();

  async function placeOf(state, position) {
    const { apiVersion, kind } = typeOfText(state.doc.toString());
    if (!apiVersion || !kind) return null;
    if (!documents.has(apiVersion)) documents.set(apiVersion, ask(`schema/${apiVersion}`).catch(() => ({})));
    const line = state.doc.lineAt(position);
    const parents = parentsOf(state.sliceDoc(0, line.to).split("\n"));
    return { schema: new Schema(await documents.get(apiVersion), kind), kind, parents, key: keyOf(line.text), before: state.sliceDoc(line.from, position) };
  }

  async function complete(context) {
    const place = await placeOf(context.state, context.pos);
    const word = context.matchBefore(/\w*/);
    if (!place || (!word.text && !context.explicit)) return null;
    const { schema, parents, key, before } = place;
    if (before.includes(":")) return { from: word.from, options: (schema.at([...parents, key])?.enum ?? []).map((value) => ({ label: String(value) })) };
    return { from: word.from, options: schema.fieldsAt(parents).map(([name, field]) => ({ label: name, detail: field.type, apply: `${name}: ` })) };
  }

  async function help({ state, docChanged, selectionSet }) {
    if (!docChanged && !selectionSet) return;
    const place = await placeOf(state, state.selection.main.head);
    if (!place?.schema.root) return onHelp({ path: "", text: "The cluster does not serve this apiVersion and kind." });
    const path = place.key ? [...place.parents, place.key] : place.parents;
    const field = place.schema.at(path);
    const text = field ? (field.description ?? "") : "The schema has no such field.";
    onHelp({ path: [place.kind, ...path].join("."), type: field?.type, text });
  }

  const extensions = [
    codemirror.lineNumbers(),
    codemirror.history(),
    codemirror.EditorView.lineWrapping,
    codemirror.highlightActiveLine(),
    codemirror.yaml(),
    codemirror.syntaxHighlighting(codemirror.classHighlighter),
    codemirror.autocompletion({ override: [complete], icons: false }),
    codemirror.keymap.of([...codemirror.defaultKeymap, ...codemirror.historyKeymap]),
    codemirror.EditorView.updateListener.of(help),
    codemirror.EditorView.updateListener.of(({ docChanged }) => docChanged && onChange()),
    codemirror.EditorView.contentAttributes.of({ "aria-label": "YAML", tabindex: "0" }),
  ];
  return new codemirror.EditorView({ parent, extensions });
}

export function Editor({ action, values }) {
  const [parent, view] = [useRef(), useRef()];
  const [help, setHelp] = useState({ path: "", text: "" });
  const [command, setCommand] = useState(null);
  const saved = useRef(""); // the text as the cluster has last had it, from which a patch is made
  const saving = action === "get" ? "edit" : "apply";
  const text = () => view.current.state.doc.toString();
  const noteChange = () => view.current.dom.isConnected && update({ hasUnsavedText: text() !== saved.current });

  function fill(insert) {
    saved.current = insert;
    view.current.dispatch({ changes: { from: 0, to: view.current.state.doc.length, insert } });
  }

  /** Whatever the user types meanwhile stays. */
  async function load() {
    const before = text();
    const got = await follow(action, values).done;
    if (got.code) setCommand(got);
    else if (text() === before) fill(got.output.replace(/^(Warning: .*\n)+/, ""));
  }

  function send(how) {
    const made = follow(how, values, saving === "edit" ? JSON.stringify([saved.current, text()]) : text());
    setCommand(made);
    return made.done;
  }

  async function save() {
    const sent = text();
    if ((await send(saving)).code !== 0) return;
    saved.current = sent;
    noteChange();
    if (saving === "edit" && text() === sent) load();
  }

  useEffect(() => {
    view.current = makeView(parent.current, setHelp, noteChange);
    if (action === "get") load();
    else fill(NEW);
    view.current.focus();
    return () => view.current.destroy();
  }, []);

  const isOff = command?.code === null || store.past;
  return html`<div class="editor">
    <div class="text" ref=${parent}></div>
    <div class="help" tabindex="0" role="group" aria-label="The schema's help">
      <div class="controls">
        <button class="primary" disabled=${isOff} onClick=${() => save()}>Save</button>
        <button disabled=${isOff} onClick=${() => send(`check-${saving}`)}>Check</button>
        ${action === "get" && html`<button onClick=${() => mayDropText() && load()}>Reload</button>`}
      </div>
      <div aria-live="polite">${command ? html`<${Outcome} command=${command} />` : html`<${Line} text=${lineOf(saving, values)} />`}</div>
      <p><code>${help.path}</code> <span class="quiet">${help.type}</span></p>
      <p class="task">${help.text}</p>
      <p class="quiet">Ctrl-Space lists the fields.</p>
    </div>
  </div>`;
}
