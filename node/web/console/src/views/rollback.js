// A project's rollback: first what it would change, then exactly that. An edit after the preview stops it.

import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { rows, zyflow } from '../api.js';
import { useAction } from '../hooks.js';
import { t } from '../language.js';
import { List, Problem, text } from '../parts.js';
import { go } from '../route.js';

const KINDS = {
  file: t('File'),
  added: t('Comes back'),
  removed: t('Is removed'),
  reworded: t('Text'),
  status: t('Status'),
  fields: t('Fields'),
  other: t('Other lines'),
};

export function Rollback({ project, at }) {
  const [preview, setPreview] = useState();
  const [undo, setUndo] = useState();
  const [act, error] = useAction();
  const look = async () => setPreview({ at, ...(await zyflow('rollback', { project, 'dry-run': true }, at)) });
  async function rollBack() {
    try {
      const [done] = await rows('rollback', { project, expect: preview.revision, yes: true }, at);
      setUndo(done.undo_point);
      setPreview(undefined);
      go({ at: '' });
    } catch (failure) {
      if (failure.code !== 'E-STALE') throw failure;
      await look();
      throw new Error(t('The project has changed since the preview, so nothing was rolled back. Check the new preview.'));
    }
  }
  if (!at)
    return (
      undo &&
      html`<p class="success" role="status">${t('The project was rolled back. To undo that, roll back to the point {0}.', undo)}</p>`
    );
  if (preview?.at !== at)
    return html`<p><button onClick=${act(look)}>${t('Preview a rollback to here')}</button></p>
      <${Problem} error=${error} />`;
  const effects = preview.items.flatMap((file) =>
    Object.keys(KINDS).flatMap((kind) => [file[kind] ?? []].flat().map((what) => ({ file, kind, what }))),
  );
  return html`<section class="preview">
    <h2>${t('What a rollback to revision {0} changes', at)}</h2>
    <${List} items=${effects} empty=${t('Nothing: the project is as it was then.')}
      >${({ file, kind, what }) =>
        html`<li class="line">
          <span class="tag">${KINDS[kind]}</span><span class="grow">${text(what)}</span><span class="hint">${text(file.change)}</span>
        </li>`}<//
    >
    <${Problem} error=${error} />
    <p class="line">
      ${effects.length > 0 && html`<button class="danger" onClick=${act(rollBack)}>${t('Roll back on every machine')}</button>`}
      <button onClick=${() => setPreview(undefined)}>${t('Cancel')}</button>
    </p>
  </section>`;
}
