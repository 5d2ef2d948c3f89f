/** Abbreviates the arguments and results of a module's calls for a story. */
import { inspect } from 'node:util';

const TEXT_LENGTH_MAX = 36;

export function shown(value: unknown, lengthMax: number = TEXT_LENGTH_MAX): string {
  if (typeof value === 'function') return '…';
  const text = inspect(value, {
    depth: 1,
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
  }).replace(/context: '[^']*'/, 'context');
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}

export function resultOf(result: unknown, method: string): string {
  const { siblings, context } = Object(result);
  if (method === 'set' || (result === undefined && method !== 'get')) return '';
  if (context === undefined) return shown(result);
  if (!Array.isArray(siblings)) return '';
  return siblings.length > 1 ? `${siblings.length} siblings` : shown(siblings[0]);
}
