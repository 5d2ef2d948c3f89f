/** Lua's `string.format`, which follows `printf` in C. */

import type { Arguments } from './arguments.ts';
import type { Operators } from './operators.ts';
import { formatNumber, formatPlaces, toInteger } from './values.ts';

const DIRECTIVE = /%([-+ #0]*)(\d{0,2})(?:\.(\d{0,2}))?([\s\S])/g;

export function formatAll(args: Arguments, operators: Operators): string {
  let index = 0;
  const form = args.text(0);
  if (/(?:^|[^%])(?:%%)*%$/.test(form)) operators.fail("invalid option '%' to 'format'");
  return form.replace(
    DIRECTIVE,
    (_, flags: string, width: string, digits: string | undefined, kind: string) => {
      if (kind === '%') return '%';
      index++;
      const precision = digits === undefined ? undefined : Number(digits);
      const pad = (text: string, mayHaveZeros = true) => {
        if (flags.includes('-')) return text.padEnd(Number(width));
        if (!flags.includes('0') || !mayHaveZeros) return text.padStart(Number(width));
        const [sign = ''] = /^(?:[-+ ]|0x)?/i.exec(text)!;
        return sign + text.slice(sign.length).padStart(Number(width) - sign.length, '0');
      };
      const signed = (text: string) =>
        text.startsWith('-')
          ? text
          : (flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '') + text;
      const whole = (text: string) =>
        text
          .replace(/\d|[a-f]/i, (first) => first.padStart(1))
          .replace(
            /^(-?)(.*)$/,
            (_, sign: string, rest: string) => sign + rest.padStart(precision ?? 1, '0'),
          );
      const value = () => args.number(index);
      switch (kind) {
        case 'd':
        case 'i':
          return pad(signed(whole(String(toInteger(value())))), precision === undefined);
        case 'u':
        case 'x':
        case 'X':
        case 'o': {
          const radix = kind === 'u' ? 10 : kind === 'o' ? 8 : 16;
          const text = BigInt.asUintN(64, toInteger(value())).toString(radix);
          const full = (flags.includes('#') && radix === 16 ? '0x' : '') + whole(text);
          return pad(kind === 'X' ? full.toUpperCase() : full, precision === undefined);
        }
        case 'c':
          return pad(String.fromCharCode(args.integer(index) & 255), false);
        case 'e':
        case 'E':
        case 'f':
        case 'g':
        case 'G': {
          const number = value();
          const text = !Number.isFinite(number)
            ? formatNumber(number)
            : kind === 'f'
              ? fixed(number, precision ?? 6)
              : kind === 'e' || kind === 'E'
                ? formatPlaces(number, precision ?? 6, 'toExponential').replace(
                    /e([-+])(\d)$/,
                    'e$10$2',
                  )
                : formatNumber(number, Math.max(1, precision ?? 6));
          return pad(
            signed(kind === kind.toUpperCase() ? text.toUpperCase() : text),
            Number.isFinite(number),
          );
        }
        case 'q':
          return `"${args
            .text(index)
            .replace(/["\\\n]/g, '\\$&')
            .replace(/\r/g, '\\r')
            .replace(/\0/g, '\\000')}"`;
        case 's': {
          const text = args.text(index);
          return pad(precision === undefined ? text : text.slice(0, precision), false);
        }
        default:
          return operators.fail(`invalid option '%${kind}' to 'format'`);
      }
    },
  );
}

/** Formats a number like `%f` in C. `toFixed` alone would use exponential notation from 1e21 on. */
function fixed(value: number, digits: number): string {
  if (Math.abs(value) >= 1e21) {
    return BigInt(value) + (digits > 0 ? `.${'0'.repeat(digits)}` : '');
  }
  return formatPlaces(value, digits, 'toFixed');
}
