/** Converts the doc comment of a declaration to single lines of Markdown. */
import ts from 'typescript';

/** The comment's text before its tags, or an empty string. */
export function descriptionOf(node: ts.Node): string {
  return markdownOf(ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc).at(-1)?.comment);
}

/** The text of each tag with this name. That of a `param` tag starts with the parameter's name. */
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
  return (ts.getTextOfJSDocComment(comment) ?? '')
    .replace(/\{@link\s+([^}]*?)\s*\}/g, '`$1`')
    .replace(/\s+/g, ' ');
}
