// English and Korean. Texts stand in the code in English, and are the keys of the translation. Messages of the node stay English.

import korean from './korean.js';

export const language = localStorage.getItem('language') ?? (navigator.language.startsWith('ko') ? 'ko' : 'en');

export function switchLanguage() {
  localStorage.setItem('language', language === 'ko' ? 'en' : 'ko');
  location.reload();
}

/** A text in the visitor's language, with `{0}`, `{1}` filled in. */
export function t(text, ...values) {
  const translated = language === 'ko' && Object.hasOwn(korean, text) ? korean[text] : text;
  return translated.replace(/\{(\d)\}/g, (_, index) => values[index].toLocaleString(language));
}

const times = new Intl.DateTimeFormat(language, { dateStyle: 'medium', timeStyle: 'short' });

export const when = (time) => times.format(new Date(time));
