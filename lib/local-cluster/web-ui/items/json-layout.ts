/**
 * Changes the whitespace of a valid JSON text for the item editor.
 *
 * Invariant: every token keeps its spelling and its position. Parsing and serializing the text would
 * round numbers, rewrite escapes and reorder properties.
 */
import { endOfString } from '../../../core/base/json-loss.ts';

/** Removes the whitespace between the tokens. */
export function compactJson(json: string): string {
  return tokensOf(json).join('');
}

/** Puts each member on its own line, and indents it by two spaces for each level. */
export function indentJson(json: string): string {
  const tokens = tokensOf(json);
  let depth = 0;
  const lineBreak = (): string => `\n${'  '.repeat(depth)}`;
  const parts = tokens.map((token, at) => {
    if (isOpening(token)) depth++;
    if (isClosing(token)) depth--;
    if (isOpening(token)) return isClosing(tokens[at + 1]) ? token : token + lineBreak();
    if (isClosing(token)) return isOpening(tokens[at - 1]) ? token : lineBreak() + token;
    if (token === ',') return token + lineBreak();
    return token === ':' ? ': ' : token;
  });
  return parts.join('');
}

/** True if a JSON text is an object or an array. */
export function isJsonDocument(json: string): boolean {
  return /^\s*[[{]/.test(json);
}

function isOpening(token: string | undefined): boolean {
  return token === '{' || token === '[';
}

function isClosing(token: string | undefined): boolean {
  return token === '}' || token === ']';
}

function tokensOf(json: string): string[] {
  const tokens: string[] = [];
  const next = /[-+.\w]+|\S/g;
  for (let match = next.exec(json); match !== null; match = next.exec(json)) {
    if (match[0] === '"') next.lastIndex = endOfString(json, match.index);
    tokens.push(json.slice(match.index, next.lastIndex));
  }
  return tokens;
}
