analyzer:
  language:
    strict-casts: true
    strict-inference: true
formatter:
  page_width: 110
