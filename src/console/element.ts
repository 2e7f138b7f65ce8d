/** Builds Preact elements without JSX, which Node's type stripping does not support. */
import { type ComponentChildren, h, isValidElement, type JSX, type VNode } from 'preact';
import { escapeInvisible } from '../core/visible-text.ts';

type Tag = keyof JSX.IntrinsicElements;
export type Content =
  VNode<never> | JSX.Element | string | number | boolean | null | undefined | readonly Content[];

/**
 * `selector` is a tag with optional classes, such as `td.number`. Invisible characters in text are escaped, so that a
 * descriptor value cannot use characters such as a right-to-left override to reorder or hide nearby text.
 */
export function el<T extends Tag>(
  selector: T | `${T}.${string}`,
  propsOrChild?: JSX.IntrinsicElements[T] | Content,
  ...rest: Content[]
): JSX.Element {
  const [tag = '', ...classes] = selector.split('.');
  const hasProps =
    typeof propsOrChild === 'object' &&
    propsOrChild !== null &&
    !Array.isArray(propsOrChild) &&
    !isValidElement(propsOrChild);
  const props = {
    ...(classes.length > 0 && { class: classes.join(' ') }),
    ...(hasProps && (propsOrChild as object)),
  };
  const children = hasProps ? rest : [propsOrChild as Content, ...rest];
  return h(tag, props, ...children.map(escapeText));
}

function escapeText(content: Content): ComponentChildren {
  if (Array.isArray(content)) return content.map(escapeText);
  return typeof content === 'string' ? escapeInvisible(content) : content;
}
