// Calls of the node. Nearly all are command lines of `zyflow`, which the node runs with the visitor's rights.

import { t } from './language.js';

/** Longer than the node takes to give up on the cluster. */
const ANSWER_WITHIN_MS = 60_000;

/** GET, or POST where there is a body. An error has the `code` that the command line would show. */
export async function call(path, body) {
  const post = body === undefined ? {} : { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  let response, answer;
  try {
    response = await fetch(path, { ...post, signal: AbortSignal.timeout(ANSWER_WITHIN_MS) });
    answer = await response.json();
  } catch {
    throw Object.assign(new Error(t("The node isn't responding. Check whether your last change was saved once it is back.")), {
      code: 'E-CONNECT',
    });
  }
  if (response.ok) return answer;
  if (response.status === 401) dispatchEvent(new CustomEvent('signed-out', { detail: answer.error }));
  throw Object.assign(new Error(answer.error), { code: answer.code });
}

/** Runs `zyflow NAME --option=value -- TEXTS`, so that what people type is never taken for an option. A list repeats its option. */
export function zyflow(name, options = {}, ...texts) {
  const word = (key) => (value) => (value === true ? `--${key}` : `--${key}=${value}`);
  const given = Object.entries(options).flatMap(([key, value]) => [value ?? []].flat().map(word(key)));
  return call('/api/command', [...name.split(' '), ...given, '--', ...texts.map(String)]);
}

/** The rows of a command. */
export const rows = async (...command) => (await zyflow(...command)).items;
