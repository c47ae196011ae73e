// State that views share the handling of: data that stays current, actions that may fail, and what somebody has typed.

import { useEffect, useRef, useState } from 'preact/hooks';
import { listen } from './live.js';

/** After these the data is gone for the visitor. After other errors it stays on the page. */
const GONE = ['E-NOT-FOUND', 'E-DENIED', 'E-REVISION'];

/** For `useLive`: an event whose type begins with one of these words. */
export const onTypes =
  (...words) =>
  (message) =>
    message.types.some((type) => words.some((word) => type.startsWith(word)));

/** For `useLive`: also the empty message that comes every five seconds, for what no event tells of. */
export function everyFewSeconds() {
  let last = Date.now();
  return () => Date.now() - last > 2_000 && Boolean((last = Date.now()));
}

/**
 * What `load` gives, loaded again when `keys` change or a message `matters`. `load` gets the data so far and the messages since, unless something
 * may have been missed. One load runs at a time, with a pause as long as the last one took, and none while the tab is hidden.
 */
export function useLive(load, keys, matters) {
  const key = JSON.stringify(keys);
  const [state, setState] = useState({});
  useEffect(() => {
    let [data, error, messages, isRunning, isOver] = [undefined, undefined, [{ is_gap: true }], false, false];
    async function run() {
      if (isRunning) return;
      isRunning = true;
      while (messages.length > 0 && !isOver && !document.hidden) {
        const [since, begun] = [messages.splice(0), performance.now()];
        try {
          data = await (error || since.some((message) => message.is_gap) ? load() : load(data, since));
          error = undefined;
        } catch (failure) {
          error = failure;
          if (GONE.includes(error.code)) data = undefined;
        }
        if (!isOver) setState({ key, data, error });
        await new Promise((resolve) => setTimeout(resolve, Math.min(performance.now() - begun, 2_000)));
      }
      isRunning = false;
    }
    const stop = listen((message) => {
      if (!message.is_online || !(message.is_gap || matters(message) || (error && !GONE.includes(error.code)))) return;
      if (document.hidden) messages = [{ is_gap: true }];
      else messages.push(message);
      run();
    });
    document.addEventListener('visibilitychange', run);
    run();
    return () => {
      isOver = true;
      stop();
      document.removeEventListener('visibilitychange', run);
    };
  }, [key]);
  return state.key === key ? state : {};
}

/** `[act, error]`: `act(work)` is a handler of events that runs `work`, unless it is running already, and keeps why it failed. */
export function useAction() {
  const [error, setError] = useState();
  const isRunning = useRef(false);
  const act = (work) => async (event) => {
    event.preventDefault();
    if (isRunning.current) return;
    isRunning.current = true;
    setError(undefined);
    await work(event).catch(setError);
    isRunning.current = false;
  };
  return [act, error];
}

/**
 * `[value, set, sent]`, kept in `storage`: a draft outlasts updates, reloads and the end of a session. `sent()` removes it, unless somebody has
 * typed on while it was being sent.
 */
export function useStored(key, storage = sessionStorage) {
  const [known, setKnown] = useState({});
  const value = known.key === key ? known.value : (JSON.parse(storage.getItem(key)) ?? undefined);
  const newest = useRef();
  newest.current = value;
  function set(value) {
    setKnown({ key, value });
    try {
      if (value === undefined) storage.removeItem(key);
      else storage.setItem(key, JSON.stringify(value));
    } catch {
      // The storage is full: the page still has it.
    }
  }
  return [value, set, () => JSON.stringify(newest.current) === JSON.stringify(value) && set(undefined)];
}

/** The time, which moves on every few seconds: claims end without an event. */
export function useNow() {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 5_000);
    return () => clearInterval(timer);
  }, []);
  return now;
}
