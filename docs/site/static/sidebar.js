// The sidebar is higher than a screen, so scroll it to the present page.
addEventListener("DOMContentLoaded", () => {
  const place = document.querySelector(".sidebar-tree .current-page > a")?.getBoundingClientRect();
  if (place?.bottom > innerHeight) {
    document.querySelector(".sidebar-scroll").scrollBy({ top: place.top - innerHeight / 2, behavior: "instant" });
  }
});
