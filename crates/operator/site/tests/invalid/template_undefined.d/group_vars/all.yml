hive_timezone: "{{ region }}/{{ city }}"
region: Asia
city: "{{ capital_of[country] }}"
capital_of: {japan: Tokyo}
country: "{{ contry_code }}"
country_code: japan
hive_ntp_servers:
- ntp1.example.com
- |
  {{ regino }}.ntp.example.com
