/** Settings as they are typed at the prompt: `latencyMs=40 loss=0.01`. */
import { InputError } from '../../terminal/exit.ts';

/** Parses settings. The part of the cluster that gets them checks their names and ranges. */
export function parseSettings(
  text: string,
  parse: (value: string, name: string) => unknown = parseValue,
): Record<string, unknown> {
  const pairs = text.split(/\s+/).filter((pair) => pair !== '');
  const settings = pairs.map((pair): [string, unknown] => {
    const [, name, value] = /^(\w+)=(.+)$/.exec(pair) ?? [];
    if (name === undefined || value === undefined) {
      throw new InputError(
        `Invalid setting "${pair}". Write it as NAME=VALUE, such as latencyMs=40 or weight=2.`,
      );
    }
    return [name, parse(value, name)];
  });
  return Object.fromEntries(settings);
}

/** Parses `true`, `false` and numbers. Any other text stays as it is. */
export function parseValue(value: string): unknown {
  if (value === 'true' || value === 'false') return value === 'true';
  const number = Number(value);
  return Number.isNaN(number) ? value : number;
}
