/** The item editor's field for the TTL, in seconds. An empty field means that the item never expires. */
import { TTL_MS_MAX } from '../../../../core/config/durations.ts';
import { html } from '../dom.ts';

export interface TtlField {
  readonly input: HTMLInputElement;
  /** Why the input is not a TTL, or `null` if it is valid. */
  readonly problem: string | null;
  /** The TTL in milliseconds, or `null` for no expiry. */
  readonly ttlMs: number | null;
  /** False while the field shows its initial value, which is rounded and must not be saved. */
  readonly isEdited: boolean;
}

const SECONDS_MAX = TTL_MS_MAX / 1000;

export function createTtlField(expiresMs: number | null): TtlField {
  const input = html('input', {
    type: 'number',
    min: 0,
    step: 'any',
    placeholder: 'none',
    'aria-label': 'TTL (seconds until the item expires)',
  });
  if (expiresMs !== null)
    input.value = String(Math.max(1, Math.round((expiresMs - Date.now()) / 1000)));
  const initial = input.value;
  return {
    input,
    get problem() {
      const { value, valueAsNumber: seconds, validity } = input;
      // A browser reports text that is not a number as an empty value.
      const isValid =
        value === '' || value === initial || (seconds >= 0.001 && seconds <= SECONDS_MAX);
      if (isValid && !validity.badInput) return null;
      return `The TTL must be a number of seconds from 0.001 to ${SECONDS_MAX}. For no expiry, leave the field empty.`;
    },
    get ttlMs() {
      return input.value === '' ? null : Math.round(input.valueAsNumber * 1000);
    },
    get isEdited() {
      return input.value !== initial;
    },
  };
}
