// An element is visible while it is on the screen and its browser tab is in front.

/** Call `onChange` when the element becomes visible, and when it ceases to be. The result stops the watch. */
export function watchVisibility(element: Element, onChange: (isVisible: boolean) => void): () => void {
  let isOnScreen = false;
  let wasVisible = false;
  const check = () => {
    const isVisible = isOnScreen && !document.hidden;
    if (isVisible === wasVisible) return;
    wasVisible = isVisible;
    onChange(isVisible);
  };
  const observer = new IntersectionObserver((entries) => {
    isOnScreen = entries[entries.length - 1].isIntersecting;
    check();
  });
  observer.observe(element);
  document.addEventListener("visibilitychange", check);
  return () => {
    observer.disconnect();
    document.removeEventListener("visibilitychange", check);
  };
}
