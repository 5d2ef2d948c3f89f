/** Parses the settings of REPL commands, such as `latencyMs=40 loss=0.01`. */
import { parseDurationMs } from './duration.ts';
import { InputError } from './exit.ts';
import { LineReader } from './words.ts';

/**
 * Parses `name=value` pairs. Their names and ranges are validated by the cluster method that
 * receives them. A setting whose name ends in `Ms` also accepts a duration such as `1.5s`.
 */
export function parseSettings(
  text: string,
  parse: (value: string, name: string) => unknown = parseValue,
): Record<string, unknown> {
  const pairs = text.split(/\s+/).filter((pair) => pair !== '');
  const names = new Set<string>();
  const settings = pairs.map((pair): [string, unknown] => {
    const [, name, typed] = /^(\w+)=(.+)$/.exec(pair) ?? [];
    if (name === undefined || typed === undefined) {
      throw new InputError(
        `Invalid setting "${pair}". Write it as NAME=VALUE, such as latencyMs=40, weight=2 or rack=zone-2.`,
      );
    }
    if (names.has(name)) throw new InputError(`The setting "${name}" appears twice. Remove one.`);
    names.add(name);
    const value = new LineReader(typed).next().text;
    const ms = name.endsWith('Ms') ? parseDurationMs(value) : Number.NaN;
    return [name, Number.isNaN(ms) ? parse(value, name) : ms];
  });
  return Object.fromEntries(settings);
}

/** Parses `true`, `false` and numbers. Any other text is returned unchanged. */
export function parseValue(value: string): unknown {
  if (value === 'true' || value === 'false') return value === 'true';
  const number = Number(value);
  return Number.isNaN(number) || value.trim() === '' ? value : number;
}
