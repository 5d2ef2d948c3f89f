/** Formats counts, percentages and durations for display. */

export { formatCount, plural } from '../../../core/base/format-count.ts';

const digits = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });
const short = new Intl.NumberFormat('en', { notation: 'compact' });

const shares = new Intl.NumberFormat('en', { style: 'percent' });

export function formatPercent(share: number): string {
  return shares.format(share);
}

/** Formats a count compactly, such as `1.2K`. */
export function formatShort(count: number): string {
  return short.format(count);
}

export function formatMs(ms: number | null): string {
  if (ms === null) return '–';
  return ms < 1000 ? `${digits.format(ms)} ms` : `${digits.format(ms / 1000)} s`;
}
