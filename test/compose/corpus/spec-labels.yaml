# verdict: accepted
services:
  map:
    image: example/app:1
    labels:
      com.example.description: "Accounting webapp"
      com.example.label-with-empty-value: ""
  list:
    image: example/app:1
    labels:
      - "com.example.department=Finance"
      - com.example.flag
