// What is shown stands in the address, so that it can be sent to others: view, project, filters, revision and the open task.

import { html } from 'htm/preact';
import { useLayoutEffect, useState } from 'preact/hooks';

const read = () => Object.fromEntries(new URLSearchParams(location.search));

function address(changes) {
  return `/?${new URLSearchParams(Object.entries({ ...read(), ...changes }).filter(([, value]) => value))}`;
}

/** Changes parts of the address; an empty value removes its part. */
export function go(changes, { replace = false } = {}) {
  history[replace ? 'replaceState' : 'pushState'](null, '', address(changes));
  dispatchEvent(new Event('popstate'));
}

/** The changes that lead to a view without any filter. */
export const toView = (view) => ({ view, change: '', assignee: '', q: '', only: '', at: '', task: '' });

export function useRoute() {
  const [route, setRoute] = useState(read);
  useLayoutEffect(() => {
    const update = () => setRoute(read());
    addEventListener('popstate', update);
    return () => removeEventListener('popstate', update);
  }, []);
  return route;
}

export function Link({ to, ...rest }) {
  function click(event) {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(to);
  }
  return html`<a href=${address(to)} onClick=${click} ...${rest} />`;
}
