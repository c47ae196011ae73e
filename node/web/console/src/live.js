// What happens in the cluster, for all tabs of this browser over one stream: the tab that holds a lock reads it, and tells the others.
//
// A message is `{is_online}`, or names what was touched. After a break the first one says `is_gap`: everything has to be read again.

const NAME = 'zyflow-events';

/** The node says something every five seconds. */
const SILENCE_MAX_MS = 20_000;

const RETRY_MS = 1_000;

const listeners = new Set();
const tabs = new BroadcastChannel(NAME);
const tellThisTab = (message) => listeners.forEach((listener) => listener(message));
tabs.onmessage = (event) => tellThisTab(event.data);

function tell(message) {
  tabs.postMessage(message);
  tellThisTab(message);
}

/** Calls `listener` with each message, until the returned function is called. */
export function listen(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Reads the stream whenever no other tab does, until the returned function is called. */
export function follow() {
  const stop = new AbortController();
  navigator.locks.request(NAME, async () => {
    while (!stop.signal.aborted) {
      await readUntilBroken(stop.signal);
      tell({ is_online: false });
      // Not all browsers at once, after a node's restart.
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS * (0.5 + Math.random())));
    }
  });
  return () => stop.abort();
}

function readUntilBroken(signal) {
  return new Promise((resolve) => {
    const source = new EventSource('/api/events');
    let isFirst = true;
    let silence = setTimeout(end, SILENCE_MAX_MS);
    function end() {
      clearTimeout(silence);
      source.close();
      resolve();
    }
    source.onerror = signal.onabort = end;
    source.onmessage = (event) => {
      clearTimeout(silence);
      silence = setTimeout(end, SILENCE_MAX_MS);
      tell({ ...JSON.parse(event.data), is_online: true, is_gap: isFirst });
      isFirst = false;
    };
  });
}
