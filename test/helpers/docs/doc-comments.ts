/** Converts the doc comment of a declaration to Markdown. */
import ts from 'typescript';

/** Returns the text of a doc comment before its tags, or an empty string. */
export function descriptionOf(node: ts.Node): string {
  return markdownOf(ownCommentOf(node));
}

/** Returns the same text with its paragraphs and list items on separate lines, or null if it has no list. */
export function blocksOf(node: ts.Node): string | null {
  const text = ts.getTextOfJSDocComment(ownCommentOf(node)) ?? '';
  if (!text.includes('\n\n- ')) return null;
  return text
    .split('\n\n')
    .map((block) =>
      block
        .split(/\n(?=- )/)
        .map(markdownOf)
        .join('\n'),
    )
    .join('\n\n');
}

function ownCommentOf(node: ts.Node): ts.JSDoc['comment'] {
  return ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc).at(-1)?.comment;
}

/**
 * Returns the text of each tag with this name. A `param` tag's text starts with the parameter's
 * name.
 */
export function tagsOf(node: ts.Node, name: string): string[] {
  return ts
    .getJSDocTags(node)
    .filter(({ tagName }) => tagName.text === name)
    .map((tag) => {
      const text = markdownOf(tag.comment);
      return ts.isJSDocParameterTag(tag) ? `\`${tag.name.getText()}\`: ${text}` : text;
    });
}

function markdownOf(comment: ts.JSDoc['comment']): string {
  return (
    (ts.getTextOfJSDocComment(comment) ?? '')
      // In some tags, TypeScript drops the space after a link.
      .replace(/(\{@link[^}]*\})(?=\w\w)/g, '$1 ')
      .replace(/\{@link\s+([^}]*?)\s*\}/g, '`$1`')
      .replace(/\s+/g, ' ')
  );
}
